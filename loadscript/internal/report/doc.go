// Package report defines the results of a run and renders them: results.json, the files streamed during the run, the
// terminal summary, live progress and report.html. It measures nothing; the engine fills in Results.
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
//	R1  results.json holds everything the other outputs show; a reader of schema n can read every later file of
//	    schema n.
//	R2  Every string from a script, a broker or the operating system is escaped in the page.
//	R3  A percentile with fewer than 10/(1-p) samples is omitted or marked as unreliable.
//	R4  report.html needs no network and runs only its own code (Content-Security-Policy).
//	R5  Once a load has begun, its directory never shows the verdict of an earlier run. A refused run changes no results
//	    there, and partial results never pass.
//	R6  Scenario.Checks, Figures and Consumers are the tables that the exit code and all outputs read. They derive from
//	    the stored fields, so they also serve the results of earlier releases. TestOutputsAgree in package runner
//	    compares each output with them.
package report
