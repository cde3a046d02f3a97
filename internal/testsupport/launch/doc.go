// Package launch runs the processes of package child in tests and benchmarks. It keeps their output in memory, waits
// for the readiness line, and fails a test whose broker logs an internal error.
//
// The package sets no timeout of a broker, so tests run with those that ship. The programs do not import it.
package launch
