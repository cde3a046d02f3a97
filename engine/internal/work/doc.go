// Package work orders the engine's background and concurrent work. It knows nothing of logs or files.
//
//	Queue      holds the work of one background goroutine
//	Coalescer  lets concurrent callers share one run of an operation, such as the sync of a directory
//	NameLocks  serializes the operations on each name, and bounds those that wait for the disk
//
// All mutexes here are leaves: none is held while the caller's function runs.
package work
