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
	key      uint64
	opaque   bool
	absent   bool // a marker, or compacted away
	acquired bool
	accepted bool // and that is committed
}

// job is a record that a worker has. It outlasts the leader that delivered it.
type job struct {
	offset    batch.Offset
	until     time.Time // the end of its lock
	stale     bool      // its leader is gone, so the worker cannot acknowledge it
	unordered bool      // it was acquired while the window was not ordered
	renewal   bool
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

	locks    []job          // new or renewed since the previous one; their workers learn of them once it is committed
	accepted []batch.Offset // likewise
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
	jobs     []job
	next     snapshot // only the locks and accepted
	saving   *snapshot
	durable  snapshot
	seen     map[string]int
}

// TestOrderAgainstModel checks K1 to K5 record by record. broker/sim plants bugs that it must find.
func TestOrderAgainstModel(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(*orderSeeds) {
		m := &orderModel{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), w: New(0), now: epoch, seen: seen}
		m.p = Policy{LockDuration: 10 * time.Second, DeliveryLimit: 4, Renewal: true, MaxUnfinished: 4 + m.rng.Int64N(30), MaxBackoff: time.Minute,
			DeadLetters: seed%2 == 0, Backoff: time.Duration(m.rng.IntN(2)) * time.Second, Delay: time.Duration(seed%5/4) * time.Second,
			Ordered: true, MaxBlocked: 4 + m.rng.Int64N(40), DeferFrom: m.rng.Int64N(4)}
		m.w.Configure(&m.p)
		steps := []func(){m.append, m.scan, m.scan, m.fetch, m.fetch, m.acknowledge, m.acknowledge, m.acknowledge, m.save, m.commit, m.tick,
			m.fetch, m.save, m.commit}
		faults := []func(){m.crash, m.transfer, m.trim, m.compact, m.switchOrder, m.compare, m.compare}
		for range 300 {
			if m.rng.IntN(8) > 0 {
				steps[m.rng.IntN(len(steps))]()
			} else {
				faults[m.rng.IntN(len(faults))]()
			}
		}
		m.drain()
	}
	for _, event := range []string{"successor", "opaque", "blocked", "look-ahead full", "deferred", "restored",
		"outlasts a crash", "outlasts a transfer", "deleted while locked"} {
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
	end := m.w.End()
	m.w.Scan(read, batches, m.now, &m.p)
	if c := m.w.Counts(); m.w.End() > end && slices.ContainsFunc(m.records[end:m.w.End()], func(r record) bool { return !r.absent }) &&
		(c.Unfinished() >= m.p.MaxUnfinished+6 || c.Blocked >= m.p.MaxBlocked+6) {
		m.violation("S9: %+v", c)
	}
}

// runAt returns the run of an offset, or the one that it would have if it were not deferred.
func (m *orderModel) runAt(w *Window, o batch.Offset) Run {
	if o < w.Start() {
		return Run{State: Done}
	} else if o >= w.End() {
		return Run{Blocked: w.Ordered()}
	}
	if r := m.records[o]; w.Ordered() && !r.absent && !r.opaque {
		if b := w.index.backlogs[r.key]; b != nil && o >= b.first(w.index.scanned) {
			m.seen["deferred"]++
			return Run{Blocked: true}
		}
	}
	return w.runs[w.search(o)]
}

func (m *orderModel) load(s snapshot) *Window {
	w, err := Decode(s.start, s.runs, m.now, &m.p)
	if err != nil {
		m.violation("S4: the saved state does not open: %v", err)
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
	for _, d := range out {
		for o := d.First; o < d.Next; o++ {
			if age := m.now.Sub(time.UnixMilli(batches[0].Timestamp)); age < m.p.Delay {
				m.violation("the delay: offset %d is %v old", o, age)
			}
			m.records[o].acquired = true
			j := job{offset: o, until: m.now.Add(m.p.LockDuration)}
			j.unordered = !m.w.Ordered()
			if m.w.Ordered() {
				m.next.locks = append(m.next.locks, j)
			} else {
				m.run(j)
			}
		}
	}
}

// run gives a worker a job.
func (m *orderModel) run(j job) {
	m.jobs = append(slices.DeleteFunc(m.jobs, func(x job) bool { return x.offset == j.offset }), j)
}

// deliver checks a job whose lock is committed.
func (m *orderModel) deliver(j job, committed *Window) {
	o, r := j.offset, m.records[j.offset]
	if r.opaque {
		m.seen["opaque"]++
	}
	if r.accepted {
		m.violation("S3: offset %d is delivered after it was accepted", o)
	}
	for _, x := range m.jobs {
		if other := m.records[x.offset]; x.unordered || r.absent || r.key == NoKey || r.key != other.key {
			continue
		} else if x.stale {
			m.violation("K5: offset %d is delivered while a worker has %d from an earlier leader", o, x.offset)
		} else if x.offset != o {
			m.violation("K2: offsets %d and %d have the same key, and are both acquired", x.offset, o)
		}
	}
	for at, other := range m.records[:o] {
		if !r.conflicts(other) {
			continue
		}
		if run := m.runAt(committed, batch.Offset(at)); !run.finished() {
			m.violation("K1: offset %d is delivered before it is committed that %d is finished", o, at)
		}
		m.seen["successor"]++
	}
	m.run(j)
}

func (m *orderModel) acknowledge() {
	m.acknowledgeAs([]AckType{Accept, Accept, Accept, Release, Reject, Renew}[m.rng.IntN(6)])
}

func (m *orderModel) acknowledgeAs(kind AckType) (ok bool) {
	held := slices.DeleteFunc(slices.Clone(m.jobs), func(j job) bool { return j.stale })
	if len(held) == 0 {
		return false
	}
	o := held[m.rng.IntN(len(held))].offset
	if err := m.w.Acknowledge(a, []Ack{{o, o, []AckType{kind}}}, true, m.now, &m.p); err != nil {
		m.t.Fatal(err)
	}
	if kind == Renew {
		m.next.locks = append(m.next.locks, job{offset: o, until: m.now.Add(m.p.LockDuration), renewal: true})
		return true
	}
	if kind == Accept {
		m.next.accepted = append(m.next.accepted, o)
	}
	same := func(j job) bool { return j.offset == o }
	m.jobs, m.next.locks = slices.DeleteFunc(m.jobs, same), slices.DeleteFunc(m.next.locks, same)
	if m.saving != nil {
		m.saving.locks = slices.DeleteFunc(m.saving.locks, same)
	}
	return true
}

// save sends the state, if its version has changed.
func (m *orderModel) save() {
	if m.saving != nil {
		return
	}
	s := m.next
	s.start, s.runs, s.version = m.durable.start, m.durable.runs, m.w.Version()
	if s.version != m.durable.version {
		s.start, s.runs = m.w.Start(), m.w.Encode()
	}
	m.saving, m.next = &s, snapshot{}
}

func (m *orderModel) commit() {
	if m.saving == nil {
		return
	}
	m.durable, m.saving = *m.saving, nil
	committed := m.load(m.durable)
	for _, j := range m.durable.locks {
		renewed := func(x job) bool { return x.offset == j.offset && !x.stale }
		if i := slices.IndexFunc(m.jobs, renewed); i >= 0 {
			m.jobs[i].until = j.until
		} else if m.now.Before(j.until) && !j.renewal {
			m.deliver(j, committed)
		}
	}
	for _, o := range m.durable.accepted {
		m.records[o].accepted = true
	}
}

func (m *orderModel) tick() {
	m.now = m.now.Add(time.Duration(m.rng.IntN(3000)) * time.Millisecond)
	m.w.Expire(m.now, &m.p)
	m.w.Trim(m.logStart)
	m.jobs = slices.DeleteFunc(m.jobs, func(j job) bool { return !m.now.Before(j.until) })
	for _, r := range m.w.DeadLetters(2, nil) {
		m.w.FinishDead([]Range{r.Range})
	}
}

// crash loses what is not committed. The Save in flight may be.
func (m *orderModel) crash() {
	if m.rng.IntN(2) == 0 {
		m.commit()
	}
	m.failOver("crash")
}

// transfer lets the leader finish its Saves first.
func (m *orderModel) transfer() {
	m.flush()
	m.failOver("transfer")
}

func (m *orderModel) flush() {
	m.commit()
	m.save()
	m.commit()
}

// failOver changes the leader. The workers go on with their jobs.
func (m *orderModel) failOver(how string) {
	m.w, m.saving, m.next, m.durable.version = m.load(m.durable), nil, snapshot{}, 0
	if m.w.Restoring() {
		m.seen["restored"]++
	}
	m.w.Configure(&m.p)
	m.w.Trim(m.logStart)
	for i, j := range m.jobs {
		m.jobs[i].stale = true
		m.seen["outlasts a "+how]++
		if j.offset < m.logStart || m.records[j.offset].absent {
			m.seen["deleted while locked"]++
		}
	}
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
	off := m.p
	off.Ordered = false
	m.w.Configure(&off)
	m.fetch()
	m.w.Configure(&m.p)
}

// compare scans all it can. Then the ready offsets must be those that follow from the log and the states
// alone, however the index came about (K3, K4).
func (m *orderModel) compare() {
	for m.w.Unscanned(m.end(), &m.p).Len() > 0 {
		m.scan()
	}
	var earlier []record
	for o := m.w.Start(); o < m.w.End(); o++ {
		r, run := m.records[o], m.runAt(m.w, o)
		if r.opaque || (r.absent || o < m.logStart) && !run.finished() { // the index knows less than the model, or more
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
		m.seen["look-ahead full"]++
		if m.runAt(m.w, at).Blocked {
			m.violation("K4: the blocker %d is blocked itself", at)
		}
	} else if m.w.End() < m.end() && m.w.Counts().Unfinished() < m.p.MaxUnfinished && m.p.Delay == 0 &&
		m.w.Counts().Blocked < m.p.MaxBlocked &&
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
		for m.flush(); m.acknowledgeAs(Accept); {
		}
		m.tick()
	}
	for o := m.logStart; o < m.end(); o++ {
		if r := m.records[o]; !r.absent && !r.acquired {
			m.violation("S4: offset %d was skipped", o)
		}
	}
	if x := m.w.index; len(x.queues)+len(x.hashes)+len(x.finished)+len(x.backlogs) > 0 {
		m.violation("K4: the index of a finished queue holds %+v", x)
	}
}
