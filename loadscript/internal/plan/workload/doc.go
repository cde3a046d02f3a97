// Package workload describes a scenario as one generator actually runs it: its stages as executors, warm-ups and
// interruptions change them (Schedule), the generator's share of a distributed run (Segment), and the settings of its
// topics. It is the vocabulary that setup, measure, evaluate and runner share.
//
// It does no I/O and reads no clock. Package plan holds what the script asked for, and package pace times the
// individual records.
package workload
