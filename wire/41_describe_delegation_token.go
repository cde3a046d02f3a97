package wire

// DescribeDelegationTokenRequest asks for the delegation tokens of some owners
// (KIP-48).
type DescribeDelegationTokenRequest struct {
	Owners []DelegationTokenPrincipal // nil asks for all
}

// Key returns KeyDescribeDelegationToken.
func (*DescribeDelegationTokenRequest) Key() Key { return KeyDescribeDelegationToken }

// Default sets Kafka's defaults.
func (r *DescribeDelegationTokenRequest) Default() { *r = DescribeDelegationTokenRequest{} }

func (r *DescribeDelegationTokenRequest) visit(v *visitor) {
	nullArray(v, &r.Owners, 3, (*DelegationTokenPrincipal).visit)
	v.tags()
}

// DescribeDelegationTokenResponse is the response to a DescribeDelegationTokenRequest.
type DescribeDelegationTokenResponse struct {
	ErrorCode      ErrorCode
	Tokens         []DescribeDelegationTokenResponseToken
	ThrottleTimeMs int32
}

// DescribeDelegationTokenResponseToken is one token.
type DescribeDelegationTokenResponseToken struct {
	PrincipalType               string // of the owner
	PrincipalName               string
	TokenRequesterPrincipalType string // 3+
	TokenRequesterPrincipalName string // 3+
	IssueTimestampMs            int64
	ExpiryTimestampMs           int64
	MaxTimestampMs              int64 // after which it cannot be renewed
	TokenID                     string
	HMAC                        []byte // the secret
	Renewers                    []DelegationTokenPrincipal
}

// Key returns KeyDescribeDelegationToken.
func (*DescribeDelegationTokenResponse) Key() Key { return KeyDescribeDelegationToken }

// Default sets Kafka's defaults.
func (r *DescribeDelegationTokenResponse) Default() { *r = DescribeDelegationTokenResponse{} }

func (r *DescribeDelegationTokenResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	array(v, &r.Tokens, 30, (*DescribeDelegationTokenResponseToken).visit)
	v.int32(&r.ThrottleTimeMs)
	v.tags()
}

func (t *DescribeDelegationTokenResponseToken) visit(v *visitor) {
	v.str(&t.PrincipalType)
	v.str(&t.PrincipalName)
	if v.version >= 3 {
		v.str(&t.TokenRequesterPrincipalType)
		v.str(&t.TokenRequesterPrincipalName)
	}
	v.int64(&t.IssueTimestampMs)
	v.int64(&t.ExpiryTimestampMs)
	v.int64(&t.MaxTimestampMs)
	v.str(&t.TokenID)
	v.bytes(&t.HMAC)
	array(v, &t.Renewers, 3, (*DelegationTokenPrincipal).visit)
	v.tags()
}
