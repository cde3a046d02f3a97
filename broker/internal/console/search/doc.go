// Package search finds records in partitions. It has no index, no goroutines and no state between calls, and it does
// not authorize.
//
// A search is a sequence of steps. In each, the leaders scan a bounded part of their partitions and the cursor advances:
//
//	Cursor.Pending ──▶ Scan, on each leader ──▶ Cursor.Advance ──▶ matches, and the next Cursor
//
//	query.go     the query language
//	informal.go  what it also takes: the syntax of other tools, and text pasted from a page
//	describe.go  saying how a query was read
//	match.go     matching one record
//	literal.go   skipping most records without running a pattern
//	json.go      finding a field in JSON without decoding it
//	messages.go  a step's request and result
//	scan.go      one step on one broker
//	pace.go      leaving the processors to requests during a step
//	merge.go     ordering the matches of several partitions
//	cursor.go    the position of a search across the cluster
//	first.go     the first record that a consumer has yet to read
//
// # Invariants
//
//	S1  The steps of a search return each matching record of its range exactly once, in offset order within a partition
//	    except for S6. Partitions are interleaved by timestamp within a step.
//	S2  A range shrinks only by offsets that were searched, deleted, or counted as Skipped.
//	S3  A step stops at its limits of time, bytes and matches, and makes progress unless it reports an error.
//	S4  A query is never executed, and matching takes time linear in the record's size.
//	S5  A search for a key interleaves partitions by timestamp across steps too: a match waits until every partition that
//	    can be read has reached its time. No partition goes first, since a key moves when partitions are added.
//	S6  A time bounds records by their timestamps, which are not ordered. The time index tells that no record before
//	    AtTime is newer, but not that none after it is older. A backward search therefore begins a little beyond AtTime,
//	    so that its first page is quick, and searches the rest of the log last.
package search
