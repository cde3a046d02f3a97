package wire

// ExpireDelegationTokenRequest changes a delegation token's expiry time (KIP-48).
type ExpireDelegationTokenRequest struct {
	HMAC               []byte // the token's secret
	ExpiryTimePeriodMs int64  // from now; negative expires it immediately
}

// Key returns KeyExpireDelegationToken.
func (*ExpireDelegationTokenRequest) Key() Key { return KeyExpireDelegationToken }

// Default sets Kafka's defaults.
func (r *ExpireDelegationTokenRequest) Default() { *r = ExpireDelegationTokenRequest{} }

func (r *ExpireDelegationTokenRequest) visit(v *visitor) {
	v.bytes(&r.HMAC)
	v.int64(&r.ExpiryTimePeriodMs)
	v.tags()
}

// ExpireDelegationTokenResponse is the response to an ExpireDelegationTokenRequest.
type ExpireDelegationTokenResponse struct {
	ErrorCode         ErrorCode
	ExpiryTimestampMs int64
	ThrottleTimeMs    int32
}

// Key returns KeyExpireDelegationToken.
func (*ExpireDelegationTokenResponse) Key() Key { return KeyExpireDelegationToken }

// Default sets Kafka's defaults.
func (r *ExpireDelegationTokenResponse) Default() { *r = ExpireDelegationTokenResponse{} }

func (r *ExpireDelegationTokenResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	v.int64(&r.ExpiryTimestampMs)
	v.int32(&r.ThrottleTimeMs)
	v.tags()
}
