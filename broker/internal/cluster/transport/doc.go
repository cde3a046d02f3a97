// Package transport connects a broker to the other brokers of its cluster. Package rpc defines what they send.
//
//	target.go  Target: which broker to reach, and at which address
//	dialer.go  Dialer: connects, verifies the peer's identity, and drops connections that the metadata makes stale
//	tcp.go     TCP connections and their timeouts
//	conn.go    Conn: one connection, with requests and responses in order
//	pool.go    Pool: idle connections for request-response calls from any goroutine
//	stream.go  Stream: one-way messages to one broker, and detection of its exit
//
// Addresses get reused, as pod IPs do, so an address alone does not identify a broker. Every connection to a known
// broker begins with a greeting, and fails if another broker responds.
package transport
