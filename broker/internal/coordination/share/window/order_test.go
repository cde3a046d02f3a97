package window

import (
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

var orderSeeds = flag.Int("sim.seeds", 300, "number of seeds that TestOrderAgainstModel runs")

// record is one offset of the log.
type record struct {
	key       uint64
	opaque    bool
	absent    bool // a marker, or compacted away
	unordered bool // it was acquired while the window was not ordered
}

// conflicts reports whether two records must be ordered.
func (r record) conflicts(o record) bool {
	return !r.absent && !o.absent && r.key != NoKey && r.key == o.key
}

// snapshot is a saved state.
type snapshot struct {
	start   batch.Offset
	runs    []byte
	version uint64
}

// orderModel runs an ordered Window as package share does, and knows every record's key.
type orderModel struct {
	t        *testing.T
	seed     uint64
	rng      *rand.Rand
	w        *Window
	p        Policy
	now      time.Time
	log      []Batch
	records  []record
	logStart batch.Offset
	saving   *snapshot
	durable  snapshot
	seen     map[string]int
}

// TestOrderAgainstModel checks K1 to K4 record by record. broker/sim plants bugs that it must find.
func TestOrderAgainstModel(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(*orderSeeds) {
		m := &orderModel{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), w: New(0), now: epoch, seen: seen}
		m.p = Policy{LockDuration: 10 * time.Second, DeliveryLimit: 4, MaxUnfinished: 4 + m.rng.Int64N(30), MaxBackoff: time.Minute,
			DeadLetters: seed%2 == 0, Backoff: time.Duration(m.rng.IntN(2)) * time.Second, Delay: time.Duration(seed%5/4) * time.Second}
		m.w.SetOrdered(true)
		steps := []func(){m.append, m.scan, m.scan, m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.acknowledge, m.save, m.commit, m.tick}
		faults := []func(){m.failOver, m.failOver, m.trim, m.compact, m.switchOrder, m.compare, m.compare}
		for range 200 {
			if m.rng.IntN(8) > 0 {
				steps[m.rng.IntN(len(steps))]()
			} else {
				faults[m.rng.IntN(len(faults))]()
			}
		}
		m.drain()
	}
	for _, event := range []string{"successor", "opaque", "blocked", "look-ahead full"} {
		if seen[event] == 0 {
			t.Errorf("no seed had the event %q", event)
		}
	}
}

func (m *orderModel) violation(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("violation of "+format+"; seed %d, runs %+v", append(args, m.seed, m.w.Runs())...)
}

func (m *orderModel) end() batch.Offset { return batch.Offset(len(m.records)) }

func (m *orderModel) append() {
	b := Batch{Range: Range{m.end(), m.end() + 1 + batch.Offset(m.rng.IntN(6))}, Skip: m.rng.IntN(10) == 0, Timestamp: m.now.UnixMilli()}
	opaque := m.seed%3 == 0 && m.rng.IntN(8) == 0
	for range b.Len() {
		m.records = append(m.records, record{key: m.rng.Uint64N(2+m.seed%7) * 7, opaque: opaque, absent: b.Skip})
	}
	m.log = append(m.log, b)
}

func (m *orderModel) scan() {
	want := m.w.Unscanned(m.end(), &m.p)
	if want.Len() == 0 {
		return
	}
	read, found := readLog(m.log, want.First, m.end(), 1+m.rng.IntN(3))
	if m.rng.IntN(4) == 0 { // as for a batch beyond MaxOvershoot
		read.Next = min(read.Next, read.First+2)
	}
	var batches []KeyedBatch
	for _, b := range found {
		keyed := KeyedBatch{Batch: b, Opaque: m.records[b.First].opaque}
		for o := b.First; o < b.Next && !keyed.Opaque; o++ {
			if !m.records[o].absent {
				keyed.Keys = append(keyed.Keys, Key{o, m.records[o].key})
			}
		}
		batches = append(batches, keyed)
	}
	before := m.w.Counts().Unfinished()
	m.w.Scan(read, batches, m.now, &m.p)
	if n := m.w.Counts().Unfinished(); n > before && n >= m.p.MaxUnfinished+6 {
		m.violation("S9: %d offsets are unfinished", n)
	}
}

// runAt returns the run of an offset.
func runAt(w *Window, o batch.Offset) Run {
	if o < w.Start() {
		return Run{State: Done}
	} else if o >= w.End() {
		return Run{Blocked: w.Ordered()}
	}
	return w.runs[w.search(o)]
}

func (m *orderModel) load(s snapshot) *Window {
	w, err := Decode(s.start, s.runs, m.now, &m.p)
	if err != nil {
		m.t.Fatal(err)
	}
	return w
}

func (m *orderModel) fetch() {
	want := m.w.Candidate(0, m.end(), &m.p)
	if want.Len() == 0 {
		return
	}
	read, batches := readLog(m.log, want.First, m.end(), 1+m.rng.IntN(3))
	f := exactly(a, 1+m.rng.Int64N(6))
	out, _ := m.w.Acquire(nil, &f, read, batches, m.now, &m.p)
	committed := m.load(m.durable)
	for _, d := range out {
		for o := d.First; o < d.Next; o++ {
			r := &m.records[o]
			if age := m.now.Sub(time.UnixMilli(batches[0].Timestamp)); age < m.p.Delay {
				m.violation("the delay: offset %d is %v old", o, age)
			}
			if r.unordered = !m.w.Ordered(); !r.unordered {
				m.acquired(o, committed)
			}
		}
	}
}

func (m *orderModel) acquired(o batch.Offset, committed *Window) {
	r := m.records[o]
	if r.opaque {
		m.seen["opaque"]++
	}
	for i, other := range m.records {
		switch at := batch.Offset(i); {
		case at == o || !r.conflicts(other):
		case runAt(m.w, at).State == Acquired && !other.unordered:
			m.violation("K2: offsets %d and %d have the same key, and are both acquired", at, o)
		case at < o:
			if run := runAt(committed, at); !run.finished() {
				m.violation("K1: offset %d is acquired before it is committed that %d is finished", o, at)
			}
			m.seen["successor"]++
		}
	}
}

func (m *orderModel) acknowledge() {
	m.acknowledgeAs([]AckType{Accept, Accept, Release, Reject}[m.rng.IntN(4)])
}

func (m *orderModel) acknowledgeAs(kind AckType) {
	held := slices.DeleteFunc(m.w.Runs(), func(r Run) bool { return r.State != Acquired })
	if len(held) == 0 {
		return
	}
	r := held[m.rng.IntN(len(held))]
	o := r.First + batch.Offset(m.rng.Int64N(r.Len()))
	if err := m.w.Acknowledge(a, []Ack{{o, o, []AckType{kind}}}, false, m.now, &m.p); err != nil {
		m.t.Fatal(err)
	}
}

func (m *orderModel) save() {
	if m.saving == nil {
		m.saving = &snapshot{m.w.Start(), m.w.Encode(), m.w.Version()}
	}
}

func (m *orderModel) commit() {
	if m.saving != nil {
		m.durable, m.saving = *m.saving, nil
		m.w.Committed(m.durable.version)
	}
}

func (m *orderModel) tick() {
	m.now = m.now.Add(time.Duration(m.rng.IntN(3000)) * time.Millisecond)
	m.w.Expire(m.now, &m.p)
	for _, r := range m.w.DeadLetters(2, nil) {
		m.w.FinishDead([]Range{r.Range})
	}
}

// failOver loses what is not committed. The Save in flight may be.
func (m *orderModel) failOver() {
	if m.rng.IntN(2) == 0 {
		m.commit()
	}
	m.w, m.saving = m.load(m.durable), nil
	m.w.SetOrdered(true)
	m.w.Trim(m.logStart)
}

func (m *orderModel) trim() {
	m.logStart = min(max(m.logStart, m.w.Start())+batch.Offset(m.rng.IntN(3)), m.end())
	m.w.Trim(m.logStart)
}

func (m *orderModel) compact() {
	if o := m.w.Start() + batch.Offset(m.rng.IntN(10)); o < m.end() && m.seed%2 == 1 {
		m.records[o].absent = true
	}
}

// switchOrder changes the setting, and lets a fetch pass while it is off.
func (m *orderModel) switchOrder() {
	m.w.SetOrdered(false)
	m.fetch()
	m.w.SetOrdered(true)
}

// compare commits and scans all it can. Then the ready offsets must be those that follow from the log and the states
// alone, however the index came about (K3, K4).
func (m *orderModel) compare() {
	for range 2 {
		m.commit()
		m.save()
		m.commit()
		for m.w.Unscanned(m.end(), &m.p).Len() > 0 {
			m.scan()
		}
	}
	var earlier []record
	for o := m.w.Start(); o < m.w.End(); o++ {
		r, run := m.records[o], runAt(m.w, o)
		if r.opaque || r.absent && !run.finished() { // the index knows less than the model, or more
			return
		} else if run.finished() {
			continue
		}
		if want := slices.ContainsFunc(earlier, r.conflicts); run.Blocked != want {
			m.violation("K4: offset %d is blocked: %v, want %v", o, run.Blocked, want)
		} else if want {
			m.seen["blocked"]++
		}
		earlier = append(earlier, r)
	}
	if at, n := m.w.Blocker(&m.p); n > 0 {
		if m.seen["look-ahead full"]++; runAt(m.w, at).Blocked {
			m.violation("K4: the blocker %d is blocked itself", at)
		}
	} else if m.w.End() < m.end() && m.w.Counts().Unfinished() < m.p.MaxUnfinished && m.p.Delay == 0 &&
		!slices.ContainsFunc(m.records[m.w.Start():], func(r record) bool { return r.opaque }) {
		m.violation("K3: the scan stops at %d, although it has room", m.w.End())
	}
}

// drain ends the faults. Then every record must be finished.
func (m *orderModel) drain() {
	for round := 0; m.w.Start() < m.end(); round++ {
		if round > 20*len(m.records) {
			m.violation("K3: the queue is stuck at %d of %d", m.w.Start(), m.end())
		}
		m.scan()
		m.fetch()
		for m.w.Counts().Acquired > 0 {
			m.acknowledgeAs(Accept)
		}
		m.tick()
		m.save()
		m.commit()
	}
	for range 2 {
		m.commit()
		m.save()
	}
	if x := m.w.index; len(x.queues)+len(x.hashes)+len(x.finished) > 0 {
		m.violation("K4: the index of a finished queue holds %+v", x)
	}
}
