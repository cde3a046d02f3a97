// Package broker assembles a StreamBus broker from its components, starts them, and shuts them down in order. The
// protocol, replication and storage logic is in the components.
//
//	client ──▶ listen ──▶ api ──▶ topics, group, txn, meta ──▶ partition ──▶ engine
//	                       │                                       ▲
//	                       └────▶ cluster ──▶ quorum            replication ◀── other brokers
//
// The components are under internal, with one directory per subsystem. docs/internals/packages.md lists them. The
// tests that drive whole brokers from outside are under tests, with one directory per subject.
//
// # Start
//
// start.go lists the steps in order. These types hold the rest of the wiring:
//
//	listeners       the Kafka listeners, their certificates, and the data directory's Unix socket
//	authentication  each listener's SASL configuration, and the bootstrap users
//	membership      the link to the other brokers of a cluster; components holds what serves their calls
//	controlPlane    the controller and the other brokers: a membership, or a standalone broker itself
//
// A component reports its problems as a problem.Reporter, which a step adds to package health.
//
// ForceNewQuorum and RebuildMetadata repair the data directory of a stopped broker.
//
// # Shutdown order
//
//	1 move leadership to other brokers           membership.controlledShutdown
//	2 stop accepting connections and requests    listen.Server.Drain
//	3 complete long polls and parked joins       api.Options.Draining, coordination.Coordinators.Close
//	4 send the responses in flight               listen.Server.Shutdown, bounded by DrainTimeout
//	5 fail requests that wait on a partition     closing tiered storage and the topics
//	6 stop replication and Raft                  membership.close
//	7 flush, checkpoint and close the logs       engine.Engine.Close
//	8 stop failpoints, then health and metrics   failpoint.Points.Close, httpd.Server.Close
//
// Any of steps 3 to 7 may wait for space on a full disk. The engine aborts those waits after DrainTimeout.
package broker
