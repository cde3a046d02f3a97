// Package diskmodel decides which batches are written once, and how often. It is pure: it has no clock, lock or I/O.
//
// # Two ways to write
//
// A batch that goes through the commit log costs its bytes twice, and shares one operation with its whole group. A placed
// portion costs its bytes once, and an operation of its own. Writing twice has the lower latency, so while the disk can do
// that, only large portions are placed and nothing waits. Above that, the model makes a plan (plan.go): the busiest logs are
// written once, and take turns at the rate that the IOPS allow. Their portions grow while they wait, but the disk has no
// queue. A turn can take a hundred times as long as a flush, so a needless plan is as bad as a missing one.
// Without one, a volume of 125 MB/s takes only four fifths of 80 MB/s on 200 partitions, and its queue grows without end.
//
// # The feedback rule
//
// Configured limits say when a plan is needed. Without them there is one signal, the commit log's backlog, and one rule
// (estimate.go): a backlog that stands for a second starts an estimate, under which that load, or a heavier one, gets a
// plan for the throughput that the disk showed. When the estimate expires, the load is written twice again. If the backlog
// returns at the same throughput, the next estimate lasts eight times as long. Otherwise the backlog is forgotten.
//
//	backlog stands ──▶ valid for 2 s ──▶ expires ──▶ no backlog: forgotten
//	                        ▲               │
//	                        └──── × 8 ◀─────┘ the same backlog
//
// Three invariants follow:
//
//	M1  Nothing that happens under a plan extends an estimate. A plan makes groups large and slow, and keeps the disk busy with
//	    syncs, so any such evidence would confirm itself.
//	M2  An estimate does not apply to a lighter load than the one that had the backlog. Latency therefore returns as soon as a
//	    burst, or the catching up after a stall, has ended, even if the throughput was underestimated.
//	M3  A disk that was slow for some time keeps its plan for at most about eight times as long, and never beyond longestTerm.
//
// # Fast disks
//
// Turns spend operations to save bytes. That pays on a throttled volume, whose IOPS would go unused. On a fast disk, the
// write and the sync of a small portion take longer than its second write, so above an estimate of fastDisk, a log
// takes turns only if it can gather a large portion within longestCycle. Such a log needs them: otherwise the backlog grows
// until its portions are placed, drains until they are not, and so oscillates at twice the latency.
//
// While the commit log absorbs a burst (package commit), the second writes wait. There is then no plan, the estimate stays as it
// is, and only very large portions are placed.
//
// # Rejected designs
//
// A limit that rises steadily until the backlog returns, like a TCP window, would need no terms. But a batch's second write
// comes up to seconds after its first, so every probe overshoots, and on a throttled volume the probes would set the p99.
// The disk's utilization cannot replace the probes either: a throttled volume looks idle until it reaches its limit.
//
// The cost of a sync (synccost.go) is a measurement that starts no plan. It keeps small portions in the commit log on a disk
// that seeks.
package diskmodel
