// Package fault injects a plan's faults into a cluster. It expands them into timed injections. When one is due, it
// resolves the targets, applies the fault, confirms its effect, and later heals it.
//
// The mechanisms live elsewhere: processes, disks and clocks in package cluster, hooks in drill, links in proxy, and
// group members in package runner. The package measures nothing; it reports events.
//
//	plan.Fault --Schedule--> injections --when due--> View.Resolve --> apply --> confirm --> … --> heal
//	  (pure)                 one goroutine per fault    (pure)         Control, proxy.Net
//
// Invariants:
//
//	F1  The injections are a pure function of the faults, their seeds and the length of the run.
//	F2  Targets are resolved when an injection is due, so "leader" means the leader at that time.
//	F3  An injection with no target or no effect is an event with an error. Nothing is skipped silently.
//	F4  Run returns only after healing, however it ends. A failure to heal is an event with an error.
//	F5  The injections of one fault never overlap; those of different faults may.
package fault
