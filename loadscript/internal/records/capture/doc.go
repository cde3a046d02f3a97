// Package capture reads and writes files of recorded Kafka records: its own binary format (format.go), and the output of
// kcat -J (kcat.go). It opens no files and does not know a cluster.
//
// A consumer receives each partition in pieces, so neither kind of file is in time order. Scan verifies a file and divides
// it into sorted runs, and Merger merges those, as the last pass of an external sort does:
//
//	file    | partition 0, 10:00-10:05 | partition 1, 10:00-10:07 | partition 0, 10:05-10:09 |
//	runs    |            1             |            2             |            3             |
//
// Invariants:
//
//	C1  Merger yields each record of a topic once, and those of a partition in the file's order, whatever their timestamps.
//	C2  Record.Due never decreases.
//	C3  Scan refuses a truncated or malformed file with the position. In the binary format it also detects changed bytes.
//	C4  Memory depends on the number of partitions and the largest record. The index has at most maxRuns entries.
package capture
