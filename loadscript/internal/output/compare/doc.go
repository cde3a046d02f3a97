// Package compare tests whether groups of runs differ. Each group is a set of results directories from repeating one
// plan, and the first group is the baseline.
//
//	out/base/1 … out/base/10  --> Group A --\
//	out/cand/1 … out/cand/10  --> Group B ---> Compare --> Comparison --> WriteText, WriteJSON, WritePage, WriteMarkdown
//
// Each run is one sample, because the records within a run are not independent. Medians have confidence intervals from
// order statistics. [stats.Test] gives each metric an interval of its ratio and a verdict, as in the benchmark tools. A
// Kolmogorov-Smirnov test additionally detects differences in distribution. The JSON output also has the p-values of the
// Mann-Whitney U test, with Holm's correction.
//
// Invariants:
//
//	C1  With one run on either side, numbers are shown but nothing is inferred.
//	C2  A metric whose interval does not exclude a regression beyond the margin is never called unchanged.
//	C3  A percentile that had too few samples in any run is not compared.
package compare
