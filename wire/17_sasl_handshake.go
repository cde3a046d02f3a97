package wire

// SASLHandshakeRequest selects a SASL mechanism. After version 0 the mechanism's messages follow without headers; after
// version 1 they use SaslAuthenticate. It precedes authentication, so decoding it allocates nothing.
type SASLHandshakeRequest struct {
	Mechanism []byte // a view
}

// Key returns KeySASLHandshake.
func (*SASLHandshakeRequest) Key() Key { return KeySASLHandshake }

// Default sets Kafka's defaults.
func (r *SASLHandshakeRequest) Default() { *r = SASLHandshakeRequest{} }

func (r *SASLHandshakeRequest) visit(v *visitor) {
	v.strView(&r.Mechanism)
}

// SASLHandshakeResponse is the response to a SASLHandshakeRequest.
type SASLHandshakeResponse struct {
	ErrorCode  ErrorCode
	Mechanisms []string // those enabled on the broker
}

// Key returns KeySASLHandshake.
func (*SASLHandshakeResponse) Key() Key { return KeySASLHandshake }

// Default sets Kafka's defaults.
func (r *SASLHandshakeResponse) Default() { *r = SASLHandshakeResponse{} }

func (r *SASLHandshakeResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	array(v, &r.Mechanisms, 2, func(s *string, v *visitor) { v.str(s) })
}
