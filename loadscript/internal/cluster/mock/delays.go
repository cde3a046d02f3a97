package mock

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// Lognormal is a distribution of delays whose quantiles are known exactly.
type Lognormal struct {
	Median time.Duration
	Sigma  float64 // standard deviation of the delay's logarithm
}

// Quantile is the delay below which the fraction q in (0, 1) lies.
func (l Lognormal) Quantile(q float64) time.Duration {
	z := math.Sqrt2 * math.Erfinv(2*q-1)
	return time.Duration(float64(l.Median) * math.Exp(l.Sigma*z))
}

// Delays gives each record of one run a known latency, counted from the intended time in its stamp, so the time to
// reach the broker is part of the delay. The delays are the quantiles (i + 1/2)/n of the distribution, in random order
// (K3).
//
// Responses on a connection are ordered, so a delay must not end before its predecessor's. If the next one would,
// another is chosen from the rest. Use enough producers that a connection rarely carries two records within one delay,
// and no compression.
type Delays struct {
	runID uint64
	clock func() int64

	mu     sync.Mutex
	left   []time.Duration // mu guards this and the fields below
	last   map[uint32]int64
	drawn  []time.Duration
	actual []time.Duration
}

// NewDelays prepares delays for n records of the run or scenario with the given ID. Further records are not delayed.
func NewDelays(runID uint64, n int, l Lognormal, seed uint64) *Delays {
	d := &Delays{runID: runID, last: map[uint32]int64{}}
	for i := range n {
		d.left = append(d.left, l.Quantile((float64(i)+0.5)/float64(n)))
	}
	rng := rand.New(rand.NewPCG(seed, 0x6d6f636b))
	rng.Shuffle(n, func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	start := time.Now() // read the wall clock once, because it may be stepped
	d.clock = func() int64 { return start.UnixNano() + int64(time.Since(start)) }
	return d
}

// Drawn returns the assigned delays in ascending order.
func (d *Delays) Drawn() []time.Duration { return d.sorted(&d.drawn) }

// Actual returns the latencies from each record's intended time until its response, in ascending order. They exceed
// Drawn by the broker's own overhead.
func (d *Delays) Actual() []time.Duration { return d.sorted(&d.actual) }

func (d *Delays) sorted(list *[]time.Duration) []time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := slices.Clone(*list)
	slices.Sort(s)
	return s
}

// draw assigns a delay to a record that was due at dueNs, and returns when it ends.
func (d *Delays) draw(producer uint32, dueNs int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := len(d.left)
	if n == 0 {
		return dueNs
	}
	least := time.Duration(d.last[producer] - dueNs)
	best := n - 1
	for i := n - 1; i >= 0; i-- { // nearly always the first or the second fits
		if d.left[i] >= least {
			best = i
			break
		}
		if d.left[i] > d.left[best] {
			best = i
		}
	}
	delay := d.left[best]
	d.left[best] = d.left[n-1]
	d.left = d.left[:n-1]
	d.drawn = append(d.drawn, delay)
	d.last[producer] = dueNs + int64(delay)
	return d.last[producer]
}

// responded records that the response for records with the given intended times is sent now.
func (d *Delays) responded(due []int64) {
	now := d.clock()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range due {
		d.actual = append(d.actual, time.Duration(now-t))
	}
}

// delay delays produce responses.
func (b *Broker) delay() {
	d := b.opts.Delays
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		var due []int64
		var end int64
		for _, s := range b.stamps(r.(*kmsg.ProduceRequest)) {
			if s.RunID == d.runID {
				due = append(due, s.IntendedNs)
				end = max(end, d.draw(s.Producer, s.IntendedNs))
			}
		}
		if len(due) == 0 {
			return nil, nil, false
		}
		b.offLoop(func() { b.sleep(time.Duration(end - d.clock())) })
		d.responded(due)
		return nil, nil, false
	})
}

// burst is how much unused capacity the broker keeps. A connection's requests arrive one by one, and the time between
// them would otherwise lower the capacity on a busy machine.
const burst = 20 * time.Millisecond

// limitRate makes the broker a single queue that serves Options.Capacity records per second.
func (b *Broker) limitRate() {
	var idle time.Time // when the queue will be empty; kfake calls control functions serially
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if earliest := time.Now().Add(-burst); idle.Before(earliest) {
			idle = earliest
		}
		records := len(b.stamps(r.(*kmsg.ProduceRequest)))
		idle = idle.Add(time.Duration(float64(records) / b.opts.Capacity * float64(time.Second)))
		done := idle
		b.offLoop(func() { b.sleep(time.Until(done)) })
		return nil, nil, false
	})
}

// offLoop runs f outside kfake's event loop, while the calling control function's request waits. If a wait starts at
// the instant when the connection's previous one ends, kfake starts two racing waiters. The brief sleep prevents that:
// always under synctest, and nearly always in real time, where the race is harmless.
func (b *Broker) offLoop(f func()) {
	time.Sleep(time.Nanosecond)
	b.SleepControl(f)
}

// delayAssignment holds SyncGroup requests until Options.RebalanceDelay after the first. Members have joined meanwhile,
// but own no partitions.
func (b *Broker) delayAssignment() {
	var until time.Time // kfake calls control functions serially
	b.ControlKey(int16(kmsg.SyncGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if until.IsZero() {
			until = time.Now().Add(b.opts.RebalanceDelay)
		}
		if left := time.Until(until); left > 0 {
			b.offLoop(func() { b.sleep(left) })
		}
		return nil, nil, false
	})
}

// sleep waits for d, or until the broker is closed.
func (b *Broker) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-b.closing:
	}
}

// stamps reads the stamps of all records of a request.
func (b *Broker) stamps(req *kmsg.ProduceRequest) (found []stamps.Stamp) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			var batch kmsg.RecordBatch
			if err := batch.ReadFrom(p.Records); err != nil {
				b.fail(err)
				return nil
			}
			records, err := kfake.BatchRecords(batch)
			if err != nil {
				b.fail(err)
				return nil
			}
			for _, r := range records {
				if s, condition := stamps.Decode(r.Key, r.Value, nil); condition == stamps.Intact {
					found = append(found, s)
				}
			}
		}
	}
	return found
}
