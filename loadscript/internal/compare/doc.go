// Package compare tests whether groups of runs differ. Each group is a set of results directories from repeating one
// plan, and the first group is the baseline.
//
//	out/base/1 … out/base/10  --> Group A --\
//	out/cand/1 … out/cand/10  --> Group B ---> Compare --> Comparison --> WriteText, WriteJSON, WritePage
//
// Each run is one sample, because the records within a run are not independent. Medians have confidence intervals from
// order statistics. Groups are compared with the Mann-Whitney U test, and the p-values of all metrics of a pair are
// corrected together by Holm's method. A Kolmogorov-Smirnov test additionally detects differences in distribution.
//
// Invariants:
//
//	C1  With one run on either side, numbers are shown but nothing is inferred.
//	C2  Every "~" states the smallest change that the comparison could have detected.
//	C3  A percentile that had too few samples in any run is not compared.
//	C4  The same input gives the same output: simulations have a fixed seed.
package compare
