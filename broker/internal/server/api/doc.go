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
//	produce_*.go       transaction verification, mirroring and retries
//	fetch_*.go         fetch sessions, and fetching from followers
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
// # Invariants
//
//	A1  A produce request is acknowledged only when each of its accepted batches is flushed, with acks=1 as with acks=all.
//	A2  Record bytes are not copied. They are appended from the request's frame, which the engine releases, and fetched as
//	    spans that the socket sends from the file.
//	A3  A request that cannot be decoded closes the connection, with one log line. Any other gets a response in its version.
//	A4  The requests of a connection start in order, and each sees the effects of earlier ones, even if the client pipelines
//	    them. Produce requests and offset commits do not wait for each other: their logs keep the order, and they share
//	    flushes.
//	A5  Exactly the table is advertised, and nothing else is served. It includes the versions that old clients probe for:
//	    Produce 0 to 2 are advertised and refused.
//	A6  A handler authorizes every resource that it changes or reveals, in the order authorization, existence, validity. A
//	    key that declares no permissions is not served.
//	A7  A client's request reserves the heap that it and its response need, until the response is sent. One that needs more
//	    than the memory limit allows closes its connection, with one log line. Inter-broker requests reserve nothing.
package api
