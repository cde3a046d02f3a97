// Package hist records latencies in HDR histograms: one per worker and second, merged when the second ends. It knows
// stages only as slot numbers. It never averages percentiles; they come only from merged counts.
//
//	worker --Record--> Recorder --Fold (once a second)--> second: Summary (compact, kept)
//	                                                  --> slot:   histogram (merged, kept)
//
// Memory does not depend on the number of records: a second leaves a Summary of about 60 bytes, and a slot (a stage, or
// the warm-up) one histogram of 229 KB.
//
// Invariants:
//
//	H1  Every recorded value is in exactly one second and one slot.
//	H2  A value above Max counts as Max and as clamped, and a negative one as 0. None is rejected.
//	H3  A percentile is within 0.1 % of a recorded value (three significant digits).
//	H4  Merging the histograms of several processes equals recording all their values in one.
package hist
