// Package listen accepts connections, reads requests and writes responses in order. It enforces sizes, deadlines
// and limits. It stores nothing, and leaves decoding to the Session, which package api implements.
//
//	accept ──▶ conn ──▶ reader (conn.read): prefix, limits, pooled RequestBuffer ──▶ Session.Serve ──▶ queue of Pending
//	                    writer (conn.writeAll): Pending.Finish, in request order ──▶ Out ──▶ sender.send ──▶ socket
//
// A Server has one or more Listeners, which share limits, memory and counters. The TLS handshake and session creation
// run in the connection's own goroutine, so a slow client delays no other.
//
// A request that must wait (for a flush, a long poll or a rebalance) waits in its Pending, not in the reader, so the
// connection's next request starts meanwhile unless the Session blocks it. Responses are ordered, so the writer waits
// only for the first Pending, and a waiting request needs no goroutine. A connection's only pending response may bypass
// the writer (Inliner).
//
// While the client keeps up, a request allocates no buffer and moves no runtime timer (sockets.ReadDeadline, sender.arm), and
// its reads and writes bypass the scheduler (sockets.Recv). With TLS, only an inline response needs no timer.
//
// # Invariants
//
//	L1  Responses are sent whole and in request order.
//	L2  A size prefix alone reserves at most 32 KiB, or the size of a request that the connection has sent before. The
//	    rest is reserved in steps as bytes arrive. Requests never exceed the shared budget, except for one of 4 KiB per
//	    connection.
//	L3  A connection that is idle or does not read is closed in bounded time, unless it awaits a response. So is one that
//	    sends a request slowly, but only while such requests keep others waiting for memory.
//	    A throttled connection (Muter) is not read from, for at most the idle timeout.
//	L4  A panic closes only its own connection. It is counted, and logged as a bug with its stack.
//	L5  A RequestBuffer returns to the pool only when its last reference is released.
//	L6  Shutdown returns only after every goroutine of the package has exited.
//	L7  Requests that wait for memory never deadlock: while bytes arrive and responses are sent, each makes progress.
//	L8  The buffers above 16 KiB that only make sending faster share one bound (scratch.go). A response releases its
//	    resources when it is sent or discarded.
//	L9  One address cannot lock out the others (package fair), and a connection that waits for its rate holds no slot.
//	L10 Bounding the kernel's socket buffers never discards an unread request, nor the response to a produce request.
//
// # Locks
//
// tlsSocket.mu, shared by a TLS connection's reader and writer, is held during socket writes, inside crypto/tls's own
// lock. conn.mu is held while an Inliner is finished and written, neither of which blocks, and while a panic in that closes
// the connection; it is taken before the budgets' locks.
//
// Server.mu and the budgets' locks are taken one at a time. They are never held across a read or a write, a blocking
// channel operation or a call into a Session.
package listen
