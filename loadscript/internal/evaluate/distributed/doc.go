// Package distributed defines the partial results that each segment of a distributed run writes, and merges them into
// the results of one run.
//
//	segment 1 --> Writer --> JSON lines --> ReadPartial --+
//	segment 2 --> Writer --> JSON lines --> ReadPartial --+--> Merge --> evaluate --> report.Results
//
// The format is a released file format: see schemaVersion. The package never contacts a cluster. workload.Segment
// divides the load, and rundiscovery.Barrier synchronizes the segments while they run.
package distributed
