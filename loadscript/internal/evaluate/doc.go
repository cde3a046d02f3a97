// Package evaluate turns a scenario's measurements into results and a verdict: samples in, report.Scenario out.
//
//	measure.Sample --> Monitor (windowed thresholds, trends, recovery, abort) --+
//	measure.Metrics (totals and percentiles by stage) --------------------------+--> Evaluator --> report.Scenario
//	Outcome (ledger verdicts, drain, consumers, findings) ----------------------+
//
// It has no Kafka client and starts no goroutines, so a live run and a merge of segments are evaluated by the same
// code. It does not verify individual records (package ledger) and prints nothing (package report).
package evaluate
