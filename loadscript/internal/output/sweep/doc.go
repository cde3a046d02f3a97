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
//	S2  With --repeat, a point has the worst status of its runs. Without it, the highest rate and the next one are run
//	    twice, and a third time if the two disagree; the majority decides. A run with an incident is made again.
//	S3  A violated invariant is never measured again: it stays in the verdict of every sweep that resumes.
//	S4  A run that a quota has throttled does not pass, nor does any rate above the one that it sustained meanwhile.
package sweep
