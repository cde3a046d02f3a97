// Package overdue is a watchdog that aborts hung tests. It counts elapsed time rather than detecting an idle process,
// as engine/internal/hang does, because a broker's timers always use some CPU.
package overdue

import (
	"fmt"
	"runtime/debug"
	"sync"
	"testing"
	"time"
)

// limit is how many seconds a test may run after its last Watch. The timeout of `go test` covers only the package as a
// whole.
const limit = 600

// watched holds each test's elapsed seconds. They are counted in ticks, so time during which the process was suspended
// is excluded. The timer is outside any synctest bubble and always counts real seconds.
var watched = struct {
	sync.Mutex
	seconds map[testing.TB]int
}{seconds: map[testing.TB]int{}}

func init() { time.AfterFunc(time.Second, tick) }

// Watch aborts the test binary with a dump of all goroutines if t is still running after limit seconds. It ignores
// fuzzing and benchmarks.
func Watch(t testing.TB) {
	if _, test := t.(*testing.T); !test {
		return
	}
	watched.Lock()
	defer watched.Unlock()
	if _, again := watched.seconds[t]; !again {
		t.Cleanup(func() { Unwatch(t) })
	}
	watched.seconds[t] = 0
}

// Unwatch undoes Watch. A test with parallel subtests needs it: they queue behind all other parallel tests, so its
// duration is that of the package.
func Unwatch(t testing.TB) {
	watched.Lock()
	defer watched.Unlock()
	delete(watched.seconds, t)
}

func tick() {
	watched.Lock()
	defer watched.Unlock()
	for t := range watched.seconds {
		watched.seconds[t]++
		if watched.seconds[t] > limit {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("%s is still running after %d s and is assumed to hang", t.Name(), limit))
		}
	}
	time.AfterFunc(time.Second, tick)
}
