// Package drill disrupts a cluster that loadscript did not start, through commands from the command line. Hooks stop
// and start single brokers, and the command of --while does anything, such as a rolling upgrade. Scripts can name none
// of them.
//
//	hooks.go      the hooks, and which of them a fault needs
//	command.go    running a command
//	operator.go   stopping and starting brokers, with confirmation
//	cluster.go    what the cluster shows: lost connections and full ISRs
//	safety.go     the quorum, spare replicas, and whether the user can see enough
//
// Invariants:
//
//	H1  Names from the cluster reach a hook in its environment, and never as part of its text.
//	H2  A hook has succeeded only once the cluster shows its effect.
//	H3  No broker is stopped while an ISR is incomplete or a voter is down, or after a hook has failed.
//	H4  The start hook runs after every stop or kill hook, even if that fails. If loadscript exits before the broker
//	    responds, a guard process runs it.
//	H5  Signals from the terminal do not reach hooks, and loadscript never ends a start or restart hook.
//	H6  The results hold neither the text of a command nor its output, because both may contain secrets.
//	H7  A check that cannot see the whole cluster fails, unless the user has waived it.
//	H8  No broker is stopped if that causes an outage of someone else's topic, unless the user has waived it.
package drill
