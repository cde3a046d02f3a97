// Package proxy injects network faults with TCP proxies. Its links forward Kafka frames, and can delay them, block
// them, limit their bandwidth, or stall them as packet loss would. It works above TCP and needs no privileges. Package
// fault decides which links are affected and when.
//
//	                 Net: links and the rules that apply to them
//	client --> Front --> Link (one per broker) --> broker        a Front rewrites broker addresses in responses
//	broker --------> Link (one per pair) --------> other broker  brokers are configured with the link's address
//
//	up:    dialer's socket --> frames --> queue of chunks, each with a due time --> upstream socket
//	down:  the reverse, with the addresses in Metadata and other responses rewritten
//
// The proxy simulates what TCP makes of a faulty network, not the packets: bytes are never lost or repeated within a
// connection. A held direction buffers the data and the close, and delivers them afterwards, as retransmission would.
//
// Invariants:
//
//	X1  Bytes arrive in order, once and unchanged, except for broker addresses and the advertised maximum versions of
//	    the APIs whose responses hold addresses.
//	X2  Memory is bounded: queueLen chunks of chunkSize bytes per direction of a connection, maxRewrite per rewritten
//	    response, maxPending outstanding requests, maxConns connections per link, and maxLinks links per net.
//	X3  A client that bootstraps from a Front reaches brokers only through that Front.
//	X4  A rule also applies to links created later, until it is undone.
//	X5  Close ends every connection and goroutine.
package proxy
