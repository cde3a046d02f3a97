package wire

// Through is the client ID prefix of an ApiVersions request that asks a broker to proxy a connection on its data
// directory's socket to another broker of the cluster. That broker's advertised address follows the prefix.
const Through = "through-to "

// PeerRequest is an inter-broker RPC. The handler of Call defines the body's format.
type PeerRequest struct {
	ClusterID UUID // the sender's; zero until it joins a cluster
	Call      int8
	Body      []byte // a view
}

// Key returns KeyPeer.
func (*PeerRequest) Key() Key { return KeyPeer }

// Default sets every field to zero.
func (r *PeerRequest) Default() { *r = PeerRequest{} }

func (r *PeerRequest) visit(v *visitor) {
	v.uuid(&r.ClusterID)
	v.int8(&r.Call)
	v.bytes(&r.Body)
	v.tags()
}

// PeerResponse is the response to a PeerRequest.
type PeerResponse struct {
	ErrorCode    ErrorCode
	ErrorMessage *string
	Body         []byte // a view
}

// Key returns KeyPeer.
func (*PeerResponse) Key() Key { return KeyPeer }

// Default sets every field to zero.
func (r *PeerResponse) Default() { *r = PeerResponse{} }

func (r *PeerResponse) visit(v *visitor) {
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	v.bytes(&r.Body)
	v.tags()
}
