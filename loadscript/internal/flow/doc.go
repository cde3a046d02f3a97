// Package flow defines how the runner talks to the flows of a scenario, and what they share. Each kind of flow has a
// subpackage, and package kinds lists them. The runner names no kind, and no kind imports another: they meet in Env
// and Topic.
//
//	phase     Flow       Source   Consumer         Observer            Poller
//	prepare   Open, Ready
//	run       Collect    Run      Consumed, Lags   Reset, Sample       Poll
//	drain                         Behind, AtEnd    Drain, AwaitIdle,   Poll
//	                                               Finish
//	verify    Close, Collect
//
// The roles are separate interfaces, so that a kind needs no empty methods for the phases in which it has no part.
// Comments here and in the subpackages cite the invariants of package runner, such as D2.
package flow
