// Package planted plants bugs in the source, and requires the tests to find them. A test that passes with its bug
// planted proves nothing.
//
// A bug is a text replacement in files that ship. A plan assigns bugs to the test that must fail with each of them:
//
//	simulations_test.go   bugs of the protocols, which a simulator must report as the violation of an invariant
//	gate_test.go          negated conditions of the gate through which a broker removes a replica's log
//	flushes_test.go       removed flushes, without which the engine must lose data in a power cut
//	guards_test.go        the format of the other tables, one per area. Each row removes a condition that keeps the
//	                      product from deleting, truncating or expiring something, and names the test in which it refuses.
//
// TestBugsApply checks at every commit that the edits and the names of the tests still match the source. TestPlanted
// compiles and runs a test for each bug, with `go test -overlay`, so it belongs to the nightly tier.
package planted
