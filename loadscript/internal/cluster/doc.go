// Package cluster runs a temporary local cluster for a load test: broker processes on loopback, whose data is deleted
// afterwards. It knows only their command lines and the names of their segment files; loadscript links no broker code. A "streambus" cluster runs `streambus
// broker` (streambus.go). A "kafka" cluster runs Apache Kafka from its jars, in combined broker and controller mode
// (kafka.go). Package fault decides when to inject faults; this package only applies them.
//
//	Start --> find binary or jars --> free ports --> start all, wait until they are ready --> Cluster
//	          Kill, Launch, Shutdown, Pause, Resume, Disk, Clock: one node, same address and data   |
//	          Corrupt, Snapshot: damage to one node's data directory (damage.go)                    |
//	                            Stop: SIGTERM, after 10 s SIGKILL, data directories removed <--
//
// Invariants:
//
//	C1  No broker outlives loadscript: Stop ends them, or the parent death signal does if loadscript is killed.
//	C2  The data directory is always removed, unless loadscript is killed.
//	C3  If a broker exits unexpectedly, Dead is closed and Exit returns its status and log tail.
//	C4  An operation on a node has taken effect when the call returns.
//	C5  Disk and clock faults persist across a restart: the failpoints receive them before the broker reads anything.
package cluster
