// Package output renders the results of a run, which package report defines: results.json, the files streamed during
// the run, the terminal summary, live progress and report.html. It measures nothing. Its invariants continue those of
// package report.
//
//	runner -> Sink (once a second) --> series.csv, latency.hlog, events.jsonl (Recorder)
//	      --> Snapshot (once a second) --> Progress (stderr)
//	      --> Results (partial, periodically) --> Checkpointer --> results.json, report.html, junit.xml
//	      --> Results --> Verdict  (text, stdout)
//	                  --> results.json
//	                  --> report.html (self-contained: uPlot, data and style are inlined)
//	                  --> bench.txt (benchstat), junit.xml (CI systems)
//
// Invariants:
//
//	R2  Every string from a script, a broker or the operating system is escaped in the page.
//	R3  A percentile with fewer than 10/(1-p) samples is omitted or marked as unreliable.
//	R4  report.html needs no network and runs only its own code (Content-Security-Policy).
//	R5  Once a load has begun, its directory never shows the verdict of an earlier run. A refused run changes no results
//	    there, and partial results never pass.
package output
