// Package benchrun runs a concurrent load as a Go benchmark in which an operation is a record. The storage and client
// benchmarks describe each load once, as a Case, and this package measures it in one of two ways:
//
//   - Under a plain `go test -bench`, the load handles b.N records, and the result has a few figures.
//   - In a suite, which sets Round, an iteration is a round: the load runs for that long, and then each baseline does.
//     Figures are medians over the rounds, and each ratio x-… is computed within a round, so noise affects both sides.
//
// The first way cannot use b.Loop, which would stop the timer while records are in flight. So the testing package calls
// the benchmark once for each b.N, and a Scope keeps the case's files and connections between those calls.
package benchrun
