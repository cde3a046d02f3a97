package engine

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// readAhead reads and verifies what a reader that is catching up will ask for next, while that reader sends and
// processes what it has. One goroutine does this for the whole disk: more would delay the producers. It is only an
// optimization, so it drops requests and ignores errors, which the reader then finds itself.
type readAhead struct {
	mu      sync.Mutex
	pending []nextRead    // oldest first
	running nextRead      // the zero value if none
	done    chan struct{} // closed when that one ends
	wake    chan struct{}

	yields   bool       // there are too few cores to read ahead beside producers
	durable  commit.LSN // the commit log's end at the last request
	appended time.Time  // when a request last found it changed
}

// nextRead is a read that is expected.
type nextRead struct {
	log   *Log
	from  batch.Offset
	bytes int
}

func (r nextRead) is(l *Log, from batch.Offset) bool { return r.log == l && r.from == from }

// expect requests the read that follows a span.
func (a *readAhead) expect(l *Log, s *Span, maxBytes int) {
	if s.size < minReadAhead {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if d := l.e.committer.Durable(); d != a.durable {
		a.durable, a.appended = d, time.Now()
	}
	if a.yields && time.Since(a.appended) < yieldTime {
		return
	}
	if len(a.pending) == maxNextReads {
		a.pending = slices.Delete(a.pending, 0, 1)
	}
	a.pending = append(a.pending, nextRead{l, s.next, min(max(maxBytes, s.size), maxReadAhead)})
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// claim withdraws the request for a read that is beginning, or waits for it if it is running, so that no work is done
// twice.
func (a *readAhead) claim(l *Log, from batch.Offset) {
	a.mu.Lock()
	a.pending = slices.DeleteFunc(a.pending, func(r nextRead) bool { return r.is(l, from) })
	running, done := a.running.is(l, from), a.done
	a.mu.Unlock()
	if running {
		<-done
	}
}

// next ends the running request, and starts the newest. A consumer of many partitions returns to the oldest first, so
// the two work from opposite ends.
func (a *readAhead) next() (r nextRead, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running.log != nil {
		close(a.done)
	}
	a.running = nextRead{}
	if n := len(a.pending); n > 0 {
		a.running, a.done = a.pending[n-1], make(chan struct{})
		a.pending = slices.Delete(a.pending, n-1, n)
	}
	return a.running, a.running.log != nil
}

func (a *readAhead) run(stopped <-chan struct{}) {
	for {
		select {
		case <-a.wake:
		case <-stopped:
			return
		}
		for r, ok := a.next(); ok; r, ok = a.next() {
			if w, err := r.log.segments.window(r.from, math.MaxInt64); err == nil && w.seg != nil {
				w.sums.CheckAhead(w.floor, min(w.floor+int64(r.bytes), w.limit))
				_ = w.seg.Release() // read-only
			}
		}
	}
}
