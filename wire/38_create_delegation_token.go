package wire

// CreateDelegationTokenRequest asks for a token that authenticates its holder as the token's owner (KIP-48).
type CreateDelegationTokenRequest struct {
	OwnerPrincipalType *string // 3+; nil here and in the next field means the requester
	OwnerPrincipalName *string // 3+
	Renewers           []DelegationTokenPrincipal
	MaxLifetimeMs      int64 // -1 is the broker's default
}

// DelegationTokenPrincipal is the owner or a renewer of a token.
type DelegationTokenPrincipal struct {
	PrincipalType string
	PrincipalName string
}

// Key returns KeyCreateDelegationToken.
func (*CreateDelegationTokenRequest) Key() Key { return KeyCreateDelegationToken }

// Default sets Kafka's defaults.
func (r *CreateDelegationTokenRequest) Default() { *r = CreateDelegationTokenRequest{} }

func (r *CreateDelegationTokenRequest) visit(v *visitor) {
	if v.version >= 3 {
		v.nullStr(&r.OwnerPrincipalType)
		v.nullStr(&r.OwnerPrincipalName)
	}
	array(v, &r.Renewers, 3, (*DelegationTokenPrincipal).visit)
	v.int64(&r.MaxLifetimeMs)
	v.tags()
}

func (p *DelegationTokenPrincipal) visit(v *visitor) {
	v.str(&p.PrincipalType)
	v.str(&p.PrincipalName)
	v.tags()
}

// CreateDelegationTokenResponse is the response to a CreateDelegationTokenRequest.
type CreateDelegationTokenResponse struct {
	ErrorCode                   ErrorCode
	PrincipalType               string // of the owner
	PrincipalName               string
	TokenRequesterPrincipalType string // 3+
	TokenRequesterPrincipalName string // 3+
	IssueTimestampMs            int64
	ExpiryTimestampMs           int64
	MaxTimestampMs              int64 // after which it cannot be renewed
	TokenID                     string
	HMAC                        []byte // the secret
	ThrottleTimeMs              int32
}

// Key returns KeyCreateDelegationToken.
func (*CreateDelegationTokenResponse) Key() Key { return KeyCreateDelegationToken }

// Default sets Kafka's defaults.
func (r *CreateDelegationTokenResponse) Default() { *r = CreateDelegationTokenResponse{} }

func (r *CreateDelegationTokenResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	v.str(&r.PrincipalType)
	v.str(&r.PrincipalName)
	if v.version >= 3 {
		v.str(&r.TokenRequesterPrincipalType)
		v.str(&r.TokenRequesterPrincipalName)
	}
	v.int64(&r.IssueTimestampMs)
	v.int64(&r.ExpiryTimestampMs)
	v.int64(&r.MaxTimestampMs)
	v.str(&r.TokenID)
	v.bytes(&r.HMAC)
	v.int32(&r.ThrottleTimeMs)
	v.tags()
}
