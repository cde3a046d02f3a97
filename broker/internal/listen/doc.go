// Package listen accepts connections and moves frames: requests in, responses out, in order. It knows sizes, deadlines and
// limits; it does not know what a request says (the Handler does) and it stores nothing.
//
//	accept ──▶ Conn ──▶ reader goroutine: prefix, limits, pooled Frame ──▶ Session.Serve ──▶ queue of Pending
//	                    writer goroutine: Pending.Finish, in the order of arrival ──▶ Out ──▶ socket (bytes, sendfile)
//
// A Server has one Door or several, which share limits, memory and counters. What comes before the first request (TLS's handshake, and the
// Session of whoever is there) happens in the connection's own goroutine: a client that is slow, or costs much, holds up no other.
//
// A request that must wait (a flush, a long poll, a rebalance) waits in its Pending, not in the reader, so the next
// request of the connection is begun meanwhile, unless the Session holds it back. Responses leave in order, so the
// writer has only the first Pending to wait for: a waiting request costs no goroutine of its own. The only request of a
// connection may bypass the writer (Inliner).
//
// While the client keeps up, a request allocates no buffer and moves no runtime timer (deadline.go, sender.arm), and without TLS its reads
// and writes bypass the scheduler (socket.go).
//
// # Invariants
//
//	L1  Responses leave in the order in which the requests came, each whole.
//	L2  Memory for a frame is taken as its bytes arrive, never on the word of its prefix, and never beyond the connections'
//	    common budget, but for one frame of 4 KiB for each connection.
//	L3  A connection that sends nothing, sends slowly, or does not read is closed in bounded time, unless it waits for an answer.
//	    A client that is held up (Muter) is not read from for as long, and no longer than an idle one is kept.
//	L4  A panic in a connection closes that connection only; it is counted and logged with its stack, as a bug.
//	L5  A Frame goes back to the pool when the last of its owners has released it, and not before.
//	L6  Shutdown returns when every goroutine of the package has.
//	L7  Frames that wait for memory never wait for each other in a circle: as long as bytes come and requests are answered, each gets its turn.
//	L8  The buffers that make sending faster have a common bound (scratch.go). What a response holds is released when it is sent or discarded.
//
// # Locks
//
// gather.mu, which a connection's reader and writer share under TLS, is held while the socket is written to, below the lock that crypto/tls holds
// then. conn.mu is held while an Inliner is finished and written, neither of which blocks; it comes before the budgets' locks. Server.mu (connections)
// and the budgets' locks are taken one at a time, and never held across I/O, a channel operation that can block, or a call into a Session.
package listen
