//go:build !race

// Package lock provides the engine's mutex. It is sync.Mutex, except under the race detector, where a goroutine that
// holds more than MaxHeld mutexes panics: deeper nesting makes lock cycles hard to see.
package lock

import "sync"

// Counted reports whether mutexes are counted, which allocates.
const Counted = false

// Mutex is a sync.Mutex.
type Mutex = sync.Mutex
