package wire

// RenewDelegationTokenRequest extends a delegation token's lifetime (KIP-48).
type RenewDelegationTokenRequest struct {
	HMAC          []byte // the token's secret
	RenewPeriodMs int64  // -1 is the broker's default
}

// Key returns KeyRenewDelegationToken.
func (*RenewDelegationTokenRequest) Key() Key { return KeyRenewDelegationToken }

// Default sets Kafka's defaults.
func (r *RenewDelegationTokenRequest) Default() { *r = RenewDelegationTokenRequest{} }

func (r *RenewDelegationTokenRequest) visit(v *visitor) {
	v.bytes(&r.HMAC)
	v.int64(&r.RenewPeriodMs)
	v.tags()
}

// RenewDelegationTokenResponse is the response to a RenewDelegationTokenRequest.
type RenewDelegationTokenResponse struct {
	ErrorCode         ErrorCode
	ExpiryTimestampMs int64
	ThrottleTimeMs    int32
}

// Key returns KeyRenewDelegationToken.
func (*RenewDelegationTokenResponse) Key() Key { return KeyRenewDelegationToken }

// Default sets Kafka's defaults.
func (r *RenewDelegationTokenResponse) Default() { *r = RenewDelegationTokenResponse{} }

func (r *RenewDelegationTokenResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	v.int64(&r.ExpiryTimestampMs)
	v.int32(&r.ThrottleTimeMs)
	v.tags()
}
