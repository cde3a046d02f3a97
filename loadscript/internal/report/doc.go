// Package report defines the results of a run: the types of results.json, the checks and figures that derive from
// them, and the Sink that receives samples during the run. Package output renders them.
//
// Invariants:
//
//	R1  results.json holds everything the other outputs show; a reader of schema n can read every later file of
//	    schema n.
//	R6  Scenario.Checks, Figures and Consumers are the tables that the exit code and all outputs read. They derive from
//	    the stored fields, so they also serve the results of earlier releases. TestOutputsAgree in package runner
//	    compares each output with them.
package report
