// Package broker assembles a StreamBus broker from its components, starts them, and shuts them down in order. The
// protocol, replication and storage logic is in the components.
//
//	client ──▶ listen ──▶ api ──▶ topics, group, txn, meta ──▶ partition ──▶ engine
//	                       │                                       ▲
//	                       └────▶ cluster ──▶ quorum            replication ◀── other brokers
//
// # Packages
//
// The program and its client side:
//
//	cmd/streambus          the command line: flags, signals, exit codes
//	admin                  the Kafka admin client behind the commands
//	admin/internal/mirror  mirrors topics from another cluster
//	admin/internal/layout  text formats of records
//
// Serving clients, under internal/:
//
//	config                 settings: definitions, sources, validation, dynamic values
//	listen                 connections: framing, response order, limits
//	api                    request handlers, one file per API key
//	certs                  TLS certificates: loading, reloading, issuing, principal mapping
//	authn, authn/jwks      SASL authentication; the signing keys of an OAuth provider
//	acl                    authorization by ACLs
//	audit                  the audit log
//	quota                  client quotas and throttle times
//	memory                 the memory limit and its budgets
//	metrics                Prometheus metrics
//	httpd                  the HTTP server for health, readiness and metrics
//
// Data and coordinators, under internal/:
//
//	meta                   cluster metadata: its log, records and immutable images
//	topics                 reconciles the open partitions and their settings with the metadata
//	tier                   uploads to tiered storage, applies its retention, and reads from it
//	topics/admit           validates and converts produced batches for a topic
//	topics/reconcile       decides which replicas a broker opens, updates and deletes
//	partition              one replica: high watermark, ISR proposals, waiting requests
//	coordinators           loads and unloads coordinators as partition leadership moves
//	dispatch               locates a remote leader or coordinator, and batches and retries the calls to it
//	registry               the schema registry; registry/rest is its HTTP API
//	group                  the group coordinator and committed offsets
//	group/consumer         the KIP-848 consumer group state machine
//	group/assign           server-side assignors
//	group/record           the record formats of __consumer_offsets
//	txn                    the transaction coordinator
//	txn/remote             transaction markers and verification across brokers
//	statelog               logs partition state changes
//	immutable              persistent collections for metadata images
//	timerqueue             the timer queue of both coordinators
//
// Clustering, under internal/:
//
//	cluster                cluster membership: opens the quorum and routes inter-broker calls
//	cluster/controller     the active controller
//	cluster/lifecycle      this broker's bootstrap, registration, ISR updates and controlled shutdown
//	cluster/peers          calls to the controller and other brokers, and failure detection
//	control                the controller's decisions as pure functions: elections, placement, fencing, voters
//	quorum                 Raft for the metadata log
//	replication            fetches partitions from their leaders
//	peer, peer/rpc         inter-broker connections; their messages
//
// Testing:
//
//	internal/server/failpoint     disk and clock fault injection, off unless Options.Failpoints is set
//	internal/testsupport/freeport      reserves ports for tests
//	internal/testsupport/overdue       ends tests that hang
//	internal/testsupport/mirrortest    mirroring scenarios shared by the test suites
//	sim                    deterministic simulation of whole clusters
//	clients                compatibility tests with real Kafka clients
//
// # Types in this package
//
// Broker owns the startup and shutdown order. These types hold the rest of the wiring:
//
//	logLevel        the dynamic log level
//	listeners       the Kafka listeners, their certificates, and the data directory's Unix socket
//	authentication  each listener's SASL configuration, and the bootstrap users
//	connections     the connection limits
//	coordination    the group and transaction coordinators; markers writes markers
//	membership      the link to the other brokers of a cluster
//	controlPlane    the controller and the other brokers: a membership, or a standalone broker itself
//	health          the state that the HTTP listener reports; it exists before everything else
//	periodicTasks   background checks that run until the broker drains
//
// ForceNewQuorum and RebuildMetadata repair the data directory of a stopped broker.
//
// # Shutdown order
//
//	1 move leadership to other brokers           membership.controlledShutdown
//	2 stop accepting connections and requests    listen.Server.Drain
//	3 complete long polls and parked joins       api.Options.Draining, coordination.close
//	4 send the responses in flight               listen.Server.Shutdown, bounded by DrainTimeout
//	5 fail requests that wait on a partition     closing tiered storage and the topics
//	6 stop replication and Raft                  membership.close
//	7 flush, checkpoint and close the logs       engine.Engine.Close
//	8 stop failpoints, then health and metrics   failpoint.Points.Close, httpd.Server.Close
//
// Any of steps 3 to 7 may wait for space on a full disk. The engine aborts those waits after DrainTimeout.
package broker
