//go:build race

// Package lock provides the engine's mutex. It is sync.Mutex, except under the race detector, where a goroutine that
// holds more than MaxHeld mutexes panics: deeper nesting makes lock cycles hard to see.
package lock

import (
	"bytes"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
)

// Counted reports whether mutexes are counted, which allocates.
const Counted = true

// MaxHeld is the number of mutexes that a goroutine may hold at once.
const MaxHeld = 2

// Mutex is a sync.Mutex that is counted.
type Mutex struct{ mu sync.Mutex }

var (
	held sync.Map // goroutine ID → number of mutexes held
	seen atomic.Int32
)

// Seen returns the most mutexes that any goroutine has held at once.
func Seen() int { return int(seen.Load()) }

// Lock locks m.
func (m *Mutex) Lock() {
	me := goroutine()
	n := 1
	if had, ok := held.Load(me); ok {
		n += had.(int)
	}
	if n > MaxHeld {
		panic(fmt.Sprintf("a goroutine that holds %d mutexes locks another; the limit is %d", n-1, MaxHeld))
	}
	m.mu.Lock()
	held.Store(me, n)
	for was := seen.Load(); int(was) < n && !seen.CompareAndSwap(was, int32(n)); was = seen.Load() {
	}
}

// Unlock unlocks m. It must be called by the goroutine that locked it.
func (m *Mutex) Unlock() {
	me := goroutine()
	m.mu.Unlock()
	had, _ := held.Load(me)
	if n := had.(int) - 1; n > 0 {
		held.Store(me, n)
	} else {
		held.Delete(me)
	}
}

// goroutine returns the calling goroutine's ID.
func goroutine() string {
	var stack [64]byte
	fields := bytes.Fields(stack[:runtime.Stack(stack[:], false)]) // goroutine 17 [running]: …
	return string(fields[1])
}
