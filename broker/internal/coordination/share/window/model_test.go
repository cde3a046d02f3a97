package window

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"pgregory.net/rapid"
)

// cell is one offset of the model.
type cell struct {
	state State
	count int16
	owner Owner
	due   time.Time // of a lock; the earliest end of a back-off
	late  time.Time // the latest end of a back-off, with jitter
}

// model is the specification of Window, one offset at a time. cells covers the offsets from 0 to the window's end.
type model struct {
	w        *Window
	p        Policy
	now      time.Time
	log      []Batch
	end      batch.Offset // of the log
	logStart batch.Offset
	cells    []cell
	saved    uint64 // the window's version at the last check
	stored   []cell // and what its encoding held
}

func TestAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{w: New(0), now: epoch}
		m.configure(t)
		t.Repeat(map[string]func(*rapid.T){
			"": m.check, "append": m.append, "compact": m.compact, "trim": m.trim, "configure": m.configure, "tick": m.tick,
			"fetch": m.fetch, "fetch again": m.fetch, "acknowledge": m.acknowledge, "acknowledge again": m.acknowledge,
			"close": m.close, "dead letters": m.deadLetters, "reload": m.reload,
		})
	})
}

func (m *model) configure(t *rapid.T) {
	m.p = Policy{LockDuration: 10 * time.Second, MaxBackoff: 8 * time.Second, Renewal: true,
		DeliveryLimit: rapid.Int16Range(2, 6).Draw(t, "limit"), MaxUnfinished: rapid.Int64Range(4, 30).Draw(t, "locks"),
		DeadLetters: rapid.Bool().Draw(t, "dead letters"), Backoff: time.Duration(rapid.IntRange(0, 1).Draw(t, "backoff")) * time.Second}
}

func (m *model) append(t *rapid.T) {
	for range rapid.IntRange(1, 5).Draw(t, "batches") {
		n := batch.Offset(rapid.IntRange(1, 8).Draw(t, "records"))
		m.log = append(m.log, Batch{Range: Range{m.end, m.end + n}, Skip: rapid.IntRange(0, 5).Draw(t, "marker") == 5})
		m.end += n
	}
}

func (m *model) compact(t *rapid.T) {
	if len(m.log) > 0 {
		i := rapid.IntRange(0, len(m.log)-1).Draw(t, "batch")
		m.log = slices.Delete(m.log, i, i+1)
	}
}

func (m *model) grow(next batch.Offset) {
	for batch.Offset(len(m.cells)) < next {
		m.cells = append(m.cells, cell{})
	}
}

func (m *model) skip(o batch.Offset) {
	m.grow(o + 1)
	if m.cells[o].state == Available {
		m.cells[o] = cell{state: Done}
	}
}

func (m *model) trim(t *rapid.T) {
	m.logStart = min(m.logStart+batch.Offset(rapid.IntRange(0, 3).Draw(t, "by")), m.end)
	m.w.Trim(m.logStart)
	for o := range m.logStart {
		m.skip(o)
	}
}

func (m *model) unfinished() (n int64) {
	for _, c := range m.cells {
		if c.state != Done {
			n++
		}
	}
	return n
}

func (m *model) release(c *cell, backoff bool) {
	switch {
	case c.count >= m.p.DeliveryLimit:
		m.kill(c, Exhausted)
	case backoff && m.p.Backoff > 0:
		d := m.p.Backoff << (c.count - 1)
		*c = cell{count: c.count, due: m.now.Add(min(d, m.p.MaxBackoff)), late: m.now.Add(min(d+d/5, m.p.MaxBackoff))}
	default:
		*c = cell{count: c.count}
	}
}

func (m *model) kill(c *cell, cause State) {
	*c = (cell{state: cause, count: c.count})
	if !m.p.DeadLetters {
		*c = cell{state: Done}
	}
}

func (m *model) tick(t *rapid.T) {
	m.now = m.now.Add(time.Duration(rapid.IntRange(1, 12000).Draw(t, "ms")) * time.Millisecond)
	m.w.Expire(m.now, &m.p)
	for o := range m.cells {
		if c := &m.cells[o]; !c.due.IsZero() && !m.now.Before(c.due) {
			if c.state == Acquired {
				m.release(c, true)
			} else {
				*c = cell{count: c.count}
			}
		}
	}
}

// fetch compares one read. The model walks it offset by offset.
func (m *model) fetch(t *rapid.T) {
	f := Fetch{Owner: Owner(rapid.IntRange(1, 3).Draw(t, "owner")), Records: rapid.Int64Range(1, 20).Draw(t, "records"),
		Exact: rapid.Bool().Draw(t, "exact"), BatchSize: rapid.Int64Range(0, 10).Draw(t, "batch size")}
	room, fresh := m.p.MaxUnfinished-m.unfinished(), batch.Offset(len(m.cells))
	from := batch.Offset(slices.IndexFunc(m.cells, func(c cell) bool { return c.state == Available && c.due.IsZero() }))
	if from < 0 && room > 0 && fresh < m.end {
		from = fresh
	}
	if c := m.w.Candidate(0, m.end, &m.p); (c.Len() > 0) != (from >= 0) || from >= 0 && c.First != from { // S11
		t.Fatalf("the candidate is %v, want one from %d", c, from)
	} else if from < 0 {
		return
	}
	read, batches := readLog(m.log, from, m.end, rapid.IntRange(1, 6).Draw(t, "batches"))

	var want []Delivery // one for each offset
	left, alone := f.Records, int64(0)
	open := batch.NoOffset // the batch that is being rounded up
	limited := true        // the limit applies to the next first delivery in that batch
	for o := read.First; o < read.Next; o++ {
		i := slices.IndexFunc(batches, func(b Batch) bool { return b.First <= o && o < b.Next })
		if i < 0 || batches[i].Skip {
			m.skip(o)
			continue
		}
		b := batches[i]
		if b.First != open {
			open, limited = b.First, true
			if left <= 0 {
				break
			}
		}
		var c cell
		if o < fresh {
			c = m.cells[o]
		}
		if alone > 0 && (c.state != Available || !c.due.IsZero() || c.count+1 != want[0].Count) {
			break
		}
		if c.state != Available || !c.due.IsZero() {
			continue
		}
		if most := m.p.isolate(c.count, b.Len()); most > 0 && alone == 0 {
			if len(want) > 0 {
				break
			}
			alone = min(most, left, int64(b.Next-o))
		}
		if f.Exact && left <= 0 || o >= fresh && room <= 0 && (f.Exact || limited) {
			break
		}
		m.grow(o + 1)
		if o >= fresh {
			room, limited = room-1, false
		}
		m.cells[o] = cell{state: Acquired, count: c.count + 1, owner: f.Owner, due: m.now.Add(m.p.LockDuration)}
		want, left = append(want, Delivery{Range{o, o + 1}, c.count + 1}), left-1
		if alone > 0 && int64(len(want)) == alone {
			break
		}
	}

	before := m.w.Counts().Unfinished()
	out, _ := m.w.Acquire(nil, &f, read, batches, m.now, &m.p)
	var got []Delivery
	for _, d := range out {
		for o := d.First; o < d.Next; o++ {
			got = append(got, Delivery{Range{o, o + 1}, d.Count})
		}
	}
	if !slices.Equal(got, want) { // S1, S7
		t.Fatalf("acquired %v, want %v", out, want)
	}
	if n := m.w.Counts().Unfinished(); n > before && n >= m.p.MaxUnfinished+8 { // S9
		t.Fatalf("%d offsets are unfinished, with a limit of %d", n, m.p.MaxUnfinished)
	}
}

func (m *model) acknowledge(t *rapid.T) {
	owner, first := Owner(rapid.IntRange(1, 3).Draw(t, "owner")), m.w.Start()-1
	var held []batch.Offset
	for o, c := range m.cells {
		if c.state == Acquired {
			held = append(held, batch.Offset(o))
		}
	}
	if len(held) > 0 && rapid.IntRange(0, 9).Draw(t, "careless") < 9 {
		first = rapid.SampledFrom(held).Draw(t, "first")
		owner = m.cells[first].owner
	}
	kinds := rapid.SampledFrom([]AckType{Release, Accept, Reject, Renew, Gap})
	var acks []Ack
	var want error
	after := slices.Clone(m.cells)
	for range rapid.IntRange(1, 2).Draw(t, "ranges") {
		n := rapid.IntRange(1, 4).Draw(t, "offsets")
		a := Ack{First: max(first, 0), Types: rapid.SliceOfN(kinds, n, n).Draw(t, "types")}
		a.Last = a.First + batch.Offset(n) - 1
		if rapid.Bool().Draw(t, "one type") {
			a.Types = a.Types[:1]
		}
		for o := a.First; o <= a.Last; o++ {
			switch kind := a.Types[min(int(o-a.First), len(a.Types)-1)]; {
			case o < m.w.Start():
			case int(o) >= len(after):
				want = ErrInvalidAck
			case after[o].owner != owner:
				want = ErrRecordState
			case kind == Renew:
				after[o].due = m.now.Add(m.p.LockDuration)
			case kind == Release:
				m.release(&after[o], true)
			case kind == Reject:
				m.kill(&after[o], Rejected)
			default:
				after[o] = cell{state: Done}
			}
		}
		acks, first = append(acks, a), a.Last+batch.Offset(rapid.IntRange(1, 2).Draw(t, "step"))
	}
	if err := m.w.Acknowledge(owner, acks, true, m.now, &m.p); !errors.Is(err, want) {
		t.Fatalf("%v: got %v, want %v", acks, err, want)
	} else if err == nil { // otherwise nothing changes (S8)
		m.cells = after
	}
}

func (m *model) close(t *rapid.T) {
	owner := Owner(rapid.IntRange(1, 3).Draw(t, "owner"))
	m.w.ReleaseAll(owner, &m.p)
	for o := range m.cells {
		if m.cells[o].owner == owner {
			m.release(&m.cells[o], false)
		}
	}
}

func (m *model) deadLetters(t *rapid.T) {
	n := rapid.IntRange(1, 5).Draw(t, "letters")
	var written []Range
	for _, r := range m.w.DeadLetters(n, nil) {
		written = append(written, r.Range)
	}
	m.w.FinishDead(written)
	for o, c := range m.cells {
		if c.state.Dead() && n > 0 {
			m.cells[o], n = cell{state: Done}, n-1
		}
	}
}

// durable returns the cells that survive a failover.
func (m *model) durable() []cell {
	cells := slices.Clone(m.cells)
	for o, c := range cells {
		if c.state == Acquired {
			cells[o] = cell{count: c.count - 1}
		}
	}
	for len(cells) > 0 && cells[len(cells)-1] == (cell{}) {
		cells = cells[:len(cells)-1]
	}
	return cells
}

func (m *model) reload(t *rapid.T) {
	w, err := Decode(m.w.Start(), m.w.Encode(), m.now, &m.p)
	if err != nil {
		t.Fatal(err)
	}
	m.w, m.cells = w, m.durable()
	for o := range m.cells {
		if c := &m.cells[o]; !c.due.IsZero() {
			c.late = c.late.Add(time.Millisecond) // the stored resolution
		}
	}
	if rapid.IntRange(0, 3).Draw(t, "the log lost its tail") == 3 && len(m.log) > 0 {
		n := rapid.IntRange(0, len(m.log)-1).Draw(t, "batches kept")
		m.end = m.log[n].First
		m.log, m.logStart, m.cells = m.log[:n], min(m.logStart, m.end), m.cells[:min(len(m.cells), int(m.end))]
		m.w.Truncate(m.end)
	}
	m.stored = nil
}

// check compares every offset (S4, S5, S10), and the values that Window derives.
func (m *model) check(t *rapid.T) {
	start := slices.IndexFunc(append(slices.Clone(m.cells), cell{}), func(c cell) bool { return c.state != Done })
	if int(m.w.Start()) != start || int(m.w.End()) != len(m.cells) {
		t.Fatalf("the window is [%d, %d), want [%d, %d)", m.w.Start(), m.w.End(), start, len(m.cells))
	}
	var counts Counts
	var due time.Time
	at, last := m.w.Start(), Run{State: Done}
	for _, r := range m.w.Runs() {
		last.Range = r.Range
		if r.First != at || r.Len() <= 0 || r == last {
			t.Fatalf("the runs are not contiguous and merged: %v", m.w.Runs())
		}
		for ; at < r.Next; at++ {
			c := &m.cells[at]
			if !c.late.IsZero() && !r.Due.Before(c.due) && !r.Due.After(c.late) {
				c.due, c.late = r.Due, r.Due // the jitter is now known
			}
			if r.State != c.state || r.Count != c.count || r.Owner != c.owner || !r.Due.Equal(c.due) {
				t.Fatalf("offset %d is %+v, want %+v", at, r, *c)
			}
			n := map[State]*int64{Available: &counts.Available, Acquired: &counts.Acquired, Done: &counts.Done,
				Rejected: &counts.Dead, Exhausted: &counts.Dead}[c.state]
			if c.state == Available && !c.due.IsZero() {
				n = &counts.BackingOff
			}
			*n, due = *n+1, earlier(due, c.due)
		}
		last = r
	}
	if m.w.Counts() != counts || !m.w.Due(&m.p).Equal(due) {
		t.Fatalf("counts %+v, due %v; want %+v, %v", m.w.Counts(), m.w.Due(&m.p), counts, due)
	}
	stored := m.durable()
	same := slices.EqualFunc(stored, m.stored, func(a, b cell) bool { return a.state == b.state && a.count == b.count })
	if m.stored != nil && !same && m.w.Version() == m.saved { // S2
		t.Fatalf("the durable state changed from %v to %v, but the version did not", m.stored, stored)
	}
	m.stored, m.saved = append([]cell{}, stored...), m.w.Version()
}
