// Package victim is the program that the tests of package proof kill. It runs an engine on a real directory, with
// writers that append numbered batches to several logs and sometimes drop and recreate a log, and a reader that
// verifies the batches. It reports every acknowledgement to its parent through a pipe. The parent holds the ledger and
// decides whether a run was correct.
//
// The package also holds helpers shared with those tests: self-identifying batches (content.go) and a disk wrapper that
// can observe, fail or falsify any operation (around.go).
//
// # Output lines
//
//	ready                              Open has returned
//	c LOG INC                          OpenLog is about to be called for a log that may not exist
//	a LOG LIFE INC WRITER SEQ BASE     the batch is acknowledged: Observer.Flushed has passed it
//	d LOG INC                          Drop is about to be called
//	D LOG INC                          Drop has returned
//	f TEXT                             the engine has failed; nothing follows
//	x TEXT                             a guarantee was violated; the program exits with status 3
//	closed                             Close has returned
//
// Each line is one write(2) of at most PIPE_BUF bytes, so lines from different goroutines never interleave, and every
// line written before a SIGKILL is in the pipe.
package victim
