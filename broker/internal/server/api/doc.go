// Package api handles Kafka protocol requests, with one file per API key. It translates between wire messages and the
// packages that own the state: topics, partition, group, txn and meta. It validates only what is specific to the
// protocol, and maps errors to Kafka's error codes.
//
//	NN_name.go         the handler of API key NN, its rules of retry and ambiguity, and its helpers
//	server.go          Server: options, and the state shared by all connections
//	session.go         one connection: header decoding, version checks, dispatch
//	table.go           one row per served key: handler, versions, ordering, throttling, forwarding and permissions
//	codes.go           error codes
//	order.go           ordering of the requests on one connection
//	pending.go         ready and delayed responses
//	reservation.go     the memory that a request reserves until its response is sent
//	throttle.go        quota enforcement
//	identity.go        the client's principal
//	sasl.go            SASL authentication
//	authorize.go       ACL checks
//	metadata_view.go   topics, partitions and brokers as clients see them
//	cluster.go         what handlers need from the controller and the other brokers
//	standalone.go      the same for a standalone broker
//	leaders.go         leader lookup, and brief waits for leader changes
//	produce_*.go       a pending produce request, its errors, transaction verification, mirroring and retries
//	fetch_*.go         the long poll, reading partitions, fetch sessions, and fetching from followers
//	*_remote.go        fetches and offset lookups that need tiered storage
//	dead_letters.go    producing the dead letters of share groups
//	replicate.go       the leader's side of replication
//	bucket.go          the state of the bucket, and claiming it
//	peers.go           inter-broker requests
//	forward.go         forwarding to the controller, and retries after a controller change
//	observe.go         the console's queries; observe_console.go records what they report
//	proxy.go           Unix socket connections that are proxied to another broker
//
// A new API is one row of the table and one handler file.
// A handler receives a request, through which it decodes, waits and responds. The embedded caller authorizes.
//
// # The path of a request
//
// Package listen gives each connection a reader and a writer goroutine. The reader calls session.Serve, which runs the
// handler. The handler returns a listen.Pending, and the writer calls its Finish.
//
//	Produce  reader     produce ─▶ appendAll ─▶ appendBatch ─▶ Partition.AppendWith ─▶ engine.Log.Append
//	         on commit  the partition calls ack.Done; the request's last ack makes the response ready
//	         writer     pendingProduce.Finish, unless the goroutine of the last ack calls it (listen.Inliner)
//	Fetch    reader     fetch only decodes the request; a follower's goes to replicate
//	         writer     pendingFetch.Finish ─▶ poll ─▶ read ─▶ readPartition ─▶ Partition.Read ─▶ engine.Log.Read
//
// # Invariants
//
//	A1  A produce response acknowledges a batch only after the engine has reported it flushed, with acks=1 as with acks=all.
//	    That means durable, unless the topic's flush.messages and flush.ms relax it.
//	A2  This package passes record bytes on without copying them, unless the topic's rules rewrite a batch, or checkRetry
//	    reads one back. It appends a batch from the request's buffer. The engine normally copies the batch into a cache, and
//	    releases the buffer when it no longer needs it. A fetch hands spans of a cache or a file to package listen, which
//	    decides whether to copy them.
//	A3  A request that cannot be decoded, or whose key or version is not served, closes the connection with one log line.
//	    Only ApiVersions gets a response to an unknown version. Any other request gets a response in its version, unless it
//	    has acks=0 or its connection is closed: for SASL, for memory (A7), or because the broker is starting or isolated.
//	A4  The requests of a connection start in order. A serial request sees the effects of all earlier ones, even if the client
//	    pipelines them, and a fetch sees the earlier batches. Type ordering says why the other kinds need not wait.
//	    Produce requests and offset commits do not wait for each other: their logs keep the order, and they share flushes.
//	A5  Exactly the table is advertised, and only the brokers' own wire.KeyPeer is served besides. The table includes the
//	    versions that old clients probe for: Produce 0 to 2 are advertised and refused.
//	A6  A handler authorizes every resource that it changes or reveals, and does so before it reveals whether a named
//	    resource exists. A key is served only if its row declares its permissions, which may be noPermissions.
//	A7  A client's request reserves the heap that it and its response need, until the response is sent. If it needs more than
//	    the memory limit allows, its items are refused (refuseEach, admitListed), or its connection is closed with one log
//	    line. Inter-broker requests reserve nothing.
package api
