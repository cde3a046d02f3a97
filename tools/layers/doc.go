// Package layers holds the project's import policy (policy.txt) and the test that enforces it.
//
// The test parses the source files itself, because the files that a test opens are part of its cache key. A test that
// ran `go list` would stay cached, and green, after a forbidden import was added.
package layers
