// Package sweep measures latency against throughput for several variants of one load. It decides which runs to make and
// what they show. The caller makes the runs, package maxrate chooses the rates of a search, and package compare
// summarizes repeated runs.
//
//	OUT/sweep.html, sweep.svg, sweep.csv
//	OUT/runs/VARIANT-FINGERPRINT/RATE/1, 2, …     the results directory of an ordinary run
//
// A point is the runs of one variant at one rate. The next rate is a function of the points so far, so a sweep resumes
// by reading its runs again and keeps no state of its own.
//
// Invariants:
//
//	S1  A run is reused only if it finished with a valid measurement, saw no incident, and has the variant's fingerprint.
//	S2  A point has the worst status of its runs, and only a point whose runs all passed can be the highest rate.
//	S3  A violated invariant is never measured again: it stays in the verdict of every sweep that resumes.
package sweep
