package wire

// UnregisterBrokerRequest removes a decommissioned broker from the cluster (KIP-631).
type UnregisterBrokerRequest struct {
	BrokerID int32
}

// Key returns KeyUnregisterBroker.
func (*UnregisterBrokerRequest) Key() Key { return KeyUnregisterBroker }

// Default sets Kafka's defaults.
func (r *UnregisterBrokerRequest) Default() { *r = UnregisterBrokerRequest{} }

func (r *UnregisterBrokerRequest) visit(v *visitor) {
	v.int32(&r.BrokerID)
	v.tags()
}

// UnregisterBrokerResponse is the response to an UnregisterBrokerRequest.
type UnregisterBrokerResponse struct {
	ThrottleTimeMs int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
}

// Key returns KeyUnregisterBroker.
func (*UnregisterBrokerResponse) Key() Key { return KeyUnregisterBroker }

// Default sets Kafka's defaults.
func (r *UnregisterBrokerResponse) Default() { *r = UnregisterBrokerResponse{} }

func (r *UnregisterBrokerResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	v.tags()
}
