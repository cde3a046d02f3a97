package window

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

var epoch = time.UnixMilli(1_700_000_000_000)

// readLog returns up to n batches from the one that holds from, and the offsets that they cover.
func readLog(log []Batch, from, end batch.Offset, n int) (Range, []Batch) {
	i := slices.IndexFunc(log, func(b Batch) bool { return b.Next > from })
	if i < 0 {
		return Range{from, end}, nil
	}
	found := log[i:min(i+n, len(log))]
	return Range{from, found[len(found)-1].Next}, found
}

// queue is a Window over a log, with Kafka's default settings.
type queue struct {
	*Window
	t   *testing.T
	p   Policy
	now time.Time
	log []Batch
	end batch.Offset
}

func newQueue(t *testing.T, batches, each int) *queue {
	q := &queue{Window: New(0), t: t, now: epoch,
		p: Policy{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxUnfinished: 2000, Renewal: true, MaxBackoff: time.Minute}}
	q.produce(batches, each)
	return q
}

func (q *queue) produce(batches, each int) {
	for range batches {
		q.log = append(q.log, Batch{Range: Range{q.end, q.end + batch.Offset(each)}, Timestamp: q.now.UnixMilli()})
		q.end += batch.Offset(each)
	}
}

const a, b Owner = 1, 2

func exactly(o Owner, n int64) Fetch { return Fetch{Owner: o, Records: n, Exact: true} }
func about(o Owner, n int64) Fetch   { return Fetch{Owner: o, Records: n, BatchSize: 500} }

func (q *queue) acquire(f Fetch) (out []Delivery) {
	if c := q.Candidate(0, q.end, &q.p); c.Len() > 0 {
		read, batches := readLog(q.log, c.First, q.end, len(q.log))
		out, _ = q.Acquire(nil, &f, read, batches, q.now, &q.p)
	}
	return out
}

// fetch expects ranges in the form first-last#count.
func (q *queue) fetch(f Fetch, want string) []Delivery {
	q.t.Helper()
	out := q.acquire(f)
	var got []string
	for _, d := range out {
		got = append(got, fmt.Sprintf("%d-%d#%d", d.First, d.Next-1, d.Count))
	}
	if strings.Join(got, " ") != want {
		q.t.Fatalf("acquired %v, want %s", got, want)
	}
	return out
}

func (q *queue) ack(o Owner, first, last batch.Offset, types ...AckType) {
	q.t.Helper()
	if err := q.Acknowledge(o, []Ack{{first, last, types}}, true, q.now, &q.p); err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) wait(d time.Duration) {
	q.now = q.now.Add(d)
	q.Expire(q.now, &q.p)
}

func (q *queue) restart() {
	q.t.Helper()
	var err error
	if q.Window, err = Decode(q.Start(), q.Encode(), q.now, &q.p); err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) startsAt(want batch.Offset) {
	q.t.Helper()
	if q.Start() != want {
		q.t.Fatalf("the start offset is %d, want %d", q.Start(), want)
	}
}

// The ranges are those that Kafka 4.4.0 returns.
func TestAcquireModes(t *testing.T) {
	q := newQueue(t, 12, 10)
	q.fetch(about(a, 15), "0-19#1")
	q.fetch(about(a, 1), "20-29#1")
	q.fetch(Fetch{Owner: a, Records: 40, BatchSize: 15}, "30-49#1 50-69#1")
	q.fetch(exactly(a, 15), "70-84#1")
	q.fetch(exactly(a, 3), "85-87#1")
	q.fetch(exactly(a, 0), "")
	q.ack(a, 2, 2, Release)
	q.ack(a, 65, 65, Release)
	q.fetch(Fetch{Owner: a, Records: 500, BatchSize: 15}, "2-2#2 65-65#2 88-89#1 90-109#1 110-119#1")
}

// The ranges are those that Kafka 4.4.0 returns.
func TestPoisonIsolation(t *testing.T) {
	q := newQueue(t, 1, 16)
	for _, want := range strings.Fields("0-15#1 0-15#2 0-15#3 0-7#4 0-0#5 1-1#5 2-2#5 3-3#5 4-4#5 5-5#5 6-6#5 7-7#5 8-15#4 8-8#5") {
		d := q.fetch(about(a, 500), want)[0]
		q.ack(a, d.First, d.Next-1, Release)
	}
	q.fetch(Fetch{Owner: a, Records: 500, acquired: true}, "") // it has records of another partition
}

func TestRefusedAcknowledgements(t *testing.T) {
	q := newQueue(t, 3, 10)
	q.fetch(about(a, 10), "0-9#1")
	q.fetch(about(b, 10), "10-19#1")
	q.ack(a, 5, 5, Accept)
	q.p.Renewal = false
	one := []AckType{Accept}
	before := q.Runs()
	for name, c := range map[string]struct {
		acks   []Ack
		renews bool
		want   error
	}{
		"another member's":     {[]Ack{{10, 10, one}}, false, ErrRecordState},
		"partly another's":     {[]Ack{{6, 12, one}}, false, ErrRecordState},
		"accepted already":     {[]Ack{{2, 2, one}, {5, 5, one}}, false, ErrRecordState},
		"overlapping":          {[]Ack{{2, 3, one}, {3, 4, one}}, false, ErrRecordState},
		"renewal is disabled":  {[]Ack{{2, 2, []AckType{Renew}}}, true, ErrRecordState},
		"never delivered":      {[]Ack{{25, 25, one}}, false, ErrInvalidAck},
		"first above last":     {[]Ack{{3, 2, one}}, false, ErrInvalidAck},
		"descending":           {[]Ack{{4, 4, one}, {2, 2, one}}, false, ErrInvalidAck},
		"no types":             {[]Ack{{2, 2, nil}}, false, ErrInvalidAck},
		"too few types":        {[]Ack{{2, 4, []AckType{Accept, Accept}}}, false, ErrInvalidAck},
		"unknown type":         {[]Ack{{2, 2, []AckType{5}}}, false, ErrInvalidAck},
		"undeclared renewal":   {[]Ack{{2, 2, []AckType{Renew}}}, false, ErrInvalidAck},
		"negative offset":      {[]Ack{{-1, 2, one}}, false, ErrInvalidAck},
		"the largest offset":   {[]Ack{{0, math.MaxInt64, one}}, false, ErrInvalidAck},
		"too many transitions": {[]Ack{{0, 2*maxAckRanges - 1, slices.Repeat([]AckType{Accept, Release}, maxAckRanges)}}, false, ErrInvalidAck},
	} {
		if err := q.Acknowledge(a, c.acks, c.renews, q.now, &q.p); !errors.Is(err, c.want) || !slices.Equal(q.Runs(), before) {
			t.Errorf("%s: got %v and %v, want %v and no change", name, err, q.Runs(), c.want)
		}
	}
}

func TestSlowRecordDoesNotStall(t *testing.T) {
	q := newQueue(t, 50, 100)
	q.fetch(exactly(a, 1), "0-0#1")
	for out := q.acquire(about(b, 500)); out != nil; out = q.acquire(about(b, 500)) {
		q.ack(b, out[0].First, out[len(out)-1].Next-1, Accept)
	}
	if c := q.Counts(); c != (Counts{Acquired: 1, Done: 4999}) {
		t.Fatalf("%+v", c)
	}
	q.ack(a, 0, 0, Accept)
	q.startsAt(5000)
}

func TestHugeBatchIsSplit(t *testing.T) {
	q := newQueue(t, 1, 1_000_000)
	q.fetch(about(a, 500), fmt.Sprintf("0-%d#1", 499+MaxOvershoot))
	q.fetch(about(b, 500), "")
}

func TestBackoffDoublesUpToItsMaximum(t *testing.T) {
	q := newQueue(t, 1, 1)
	q.p.Backoff, q.p.MaxBackoff = time.Second, 5*time.Second
	q.fetch(about(a, 1), "0-0#1")
	for i, d := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second} {
		q.ack(a, 0, 0, Release)
		q.restart()
		q.wait(d - time.Millisecond)
		q.fetch(about(a, 1), "")
		q.wait(min(d/5, q.p.MaxBackoff-d) + 2*time.Millisecond)
		q.fetch(about(a, 1), fmt.Sprintf("0-0#%d", i+2))
	}
}

func TestBackoffOfAFastClockIsCapped(t *testing.T) {
	q := newQueue(t, 1, 1)
	q.p.Backoff = time.Second
	q.fetch(about(a, 1), "0-0#1")
	q.ack(a, 0, 0, Release)
	q.now = q.now.Add(-time.Hour)
	q.restart()
	q.wait(q.p.MaxBackoff)
	q.fetch(about(a, 1), "0-0#2")
}

func TestDeliveryDelay(t *testing.T) {
	q := newQueue(t, 1, 2)
	q.p.Delay = time.Minute
	q.wait(10 * time.Second)
	q.produce(1, 2)
	q.fetch(about(a, 10), "")
	if due := q.Due(&q.p); !due.Equal(epoch.Add(time.Minute)) || q.Candidate(0, q.end, &q.p).Len() > 0 {
		t.Fatalf("due at %v, candidate %v", due, q.Candidate(0, q.end, &q.p))
	}
	q.wait(50 * time.Second)
	q.fetch(about(a, 10), "0-1#1")
	q.ack(a, 0, 0, Release)
	q.fetch(about(a, 10), "0-0#2") // only first deliveries wait
	q.p.Delay = 0
	q.wait(0)
	q.fetch(about(a, 10), "2-3#1")
}

// TestKafkaBugs has the sequences of Kafka's past bugs that need no shell. Package share has the others.
func TestKafkaBugs(t *testing.T) {
	t.Run("KAFKA-19954 the start offset is inside a batch", func(t *testing.T) {
		q := newQueue(t, 1, 100)
		q.fetch(exactly(a, 5), "0-4#1")
		q.ack(a, 0, 4, Accept)
		q.restart()
		q.fetch(exactly(a, 5), "5-9#1")
		q.ack(a, 5, 9, Accept)
		q.fetch(exactly(a, 5), "10-14#1")
	})
	t.Run("KAFKA-19808 a middle range expires at the limit", func(t *testing.T) {
		q := newQueue(t, 30, 10)
		q.p.MaxUnfinished = 100
		q.fetch(about(a, 500), "0-99#1")
		q.wait(20 * time.Second)
		q.ack(a, 0, 39, Renew)
		q.ack(a, 70, 99, Renew)
		q.wait(10 * time.Second)
		f := about(b, 500)
		read, batches := readLog(q.log, q.Candidate(0, q.end, &q.p).First, q.end, 1)
		if out, _ := q.Acquire(nil, &f, read, batches, q.now, &q.p); !slices.Equal(out, []Delivery{{Range{40, 50}, 2}}) {
			t.Fatalf("acquired %v of the batch %v", out, read)
		}
		q.fetch(about(b, 500), "50-69#2")
	})
	t.Run("KAFKA-18494 holes between finished ranges", func(t *testing.T) {
		q := newQueue(t, 5, 10)
		q.fetch(about(a, 40), "0-39#1")
		q.ack(a, 10, 19, Accept)
		q.ack(a, 30, 39, Reject)
		q.restart()
		q.fetch(about(b, 500), "0-9#1 20-29#1 40-49#1")
	})
	t.Run("KAFKA-19953 alternating owners", func(t *testing.T) {
		q := newQueue(t, 1, 4)
		for i := range 4 {
			q.fetch(exactly(a+Owner(i%2), 1), fmt.Sprintf("%d-%[1]d#1", i))
		}
		q.ReleaseAll(a, &q.p)
		q.fetch(about(3, 10), "0-0#2 2-2#2")
	})
	t.Run("KAFKA-17351 a released batch is compacted away", func(t *testing.T) {
		q := newQueue(t, 2, 10)
		q.fetch(about(a, 10), "0-9#1")
		q.ack(a, 0, 9, Release)
		q.log = q.log[1:]
		q.fetch(about(a, 10), "10-19#1")
		q.startsAt(10)
	})
	t.Run("KAFKA-17541, KAFKA-19972 one record crashes every consumer", func(t *testing.T) {
		for limit := range int16(9) {
			q := newQueue(t, 2, 50)
			q.p.DeliveryLimit, q.p.DeadLetters = limit+2, true
			for out := q.acquire(about(a, 500)); out != nil; out = q.acquire(about(a, 500)) {
				if slices.ContainsFunc(out, func(d Delivery) bool { return d.First <= 37 && 37 < d.Next }) {
					q.ReleaseAll(a, &q.p)
					continue
				}
				for _, d := range out {
					q.ack(a, d.First, d.Next-1, Accept)
				}
			}
			if dead := q.DeadLetters(100, nil); !slices.Equal(dead, []Run{{Range: Range{37, 38}, State: Exhausted, Count: limit + 2}}) {
				t.Errorf("limit %d: %v are dead", limit+2, dead)
			}
		}
	})
	t.Run("KAFKA-19859 locked records are deleted", func(t *testing.T) {
		for _, end := range []func(*queue){func(q *queue) { q.ack(a, 0, 4, Accept) }, func(q *queue) { q.wait(time.Minute) }} {
			q := newQueue(t, 4, 5)
			q.fetch(about(a, 5), "0-4#1")
			q.Trim(10)
			end(q)
			q.Trim(10)
			q.startsAt(10)
		}
	})
}

// storedRuns is in the logs of released brokers, and must decode in every later release.
const storedRuns = "00" + "020000" + "030100" + "010201" + "010401c0deabfef962" + "010305"

func TestStoredFormat(t *testing.T) {
	stored, _ := hex.DecodeString(storedRuns)
	w, err := Decode(100, stored, epoch, &Policy{MaxBackoff: time.Hour})
	want := []Run{{Range: Range{100, 102}}, {Range: Range{102, 105}, State: Done}, {Range: Range{105, 106}, State: Rejected, Count: 1},
		{Range: Range{106, 107}, Count: 1, Due: epoch.Add(4 * time.Second)}, {Range: Range{107, 108}, State: Exhausted, Count: 5}}
	if err != nil || !slices.Equal(w.Runs(), want) || !bytes.Equal(w.Encode(), stored) {
		t.Fatalf("got %v, %v, and %x again", w, err, w.Encode())
	}
	for _, bad := range []string{"01", "0200", "0101", "0101af63dc4c8601ec8c01", "010100000000000000010101", "0001", "000100", "00000000", "00010800", "00010101", "00010401", "0001050000", "00ffffffffffffffff7f0000"} {
		stored, _ = hex.DecodeString(bad)
		if _, err := Decode(0, stored, epoch, &Policy{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

// storedBacklog has a locked record with the key "a", and then three deferred ones among five finished ones.
const storedBacklog = "01" + "01" + "af63dc4c8601ec8c0203" + "010400c0deabfef962" + "080100"

func TestStoredBacklog(t *testing.T) {
	stored, _ := hex.DecodeString(storedBacklog)
	w, err := Decode(100, stored, epoch, &Policy{LockDuration: time.Minute})
	if err != nil || w.Counts() != (Counts{Blocked: 4, Done: 5}) || !bytes.Equal(w.Encode(), stored) ||
		w.index.backlogs[HashKey([]byte("a"))].from != 102 {
		t.Fatalf("got %+v, %v", w, err)
	}
}

func FuzzDecode(f *testing.F) {
	stored, _ := hex.DecodeString(storedRuns)
	f.Add(int64(100), stored)
	stored, _ = hex.DecodeString(storedBacklog)
	f.Add(int64(100), stored)
	f.Fuzz(func(t *testing.T, start int64, stored []byte) {
		p := &Policy{MaxBackoff: time.Hour}
		w, err := Decode(batch.Offset(start), stored, epoch, p)
		if err != nil {
			return
		}
		if len(w.runs) > len(stored)/3 || w.End() < w.Start() {
			t.Fatalf("%d bytes gave %v", len(stored), w.runs)
		}
		again, err := Decode(w.Start(), w.Encode(), epoch, p)
		if err != nil || !bytes.Equal(again.Encode(), w.Encode()) || again.Counts().Done != w.Counts().Done {
			t.Fatalf("%v became %v, %v", w, again, err)
		}
	})
}
