package commit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/tools/testenv"
)

// These tests run the grouper, the delays and the model of the disk against a simulated volume, in simulated time.

const (
	simWriteOnce = 256 << 10
	simOp        = 256 << 10 // the most that a volume counts as one operation
	simQueue     = 64 << 20
	simBatch     = 16_200
)

var (
	cloudLimits = diskmodel.Limits{Throughput: 125e6, IOPS: 3000}
	simBytes    [1 << 20]byte
)

// simVolume serves requests in order, within its limits, and then adds its latency.
type simVolume struct {
	diskmodel.Limits
	latency        time.Duration
	bytesAt, opsAt time.Time // when each token bucket is empty again
}

func (v *simVolume) do(now time.Time, bytes, ops int64) time.Time {
	const burst = 20 * time.Millisecond
	done := now
	take := func(at *time.Time, n, perSecond int64) {
		if full := now.Add(-burst); at.Before(full) {
			*at = full
		}
		*at = at.Add(time.Duration(n) * time.Second / time.Duration(perSecond))
		if at.After(done) {
			done = *at
		}
	}
	take(&v.bytesAt, bytes, v.Throughput)
	take(&v.opsAt, ops, v.IOPS)
	return done.Add(v.latency)
}

// simLoad is an offered load: Poisson arrivals over equally busy logs, and a small batch for log 0 every 50 ms.
type simLoad struct {
	rate, logs int // bytes per second
	batch      int // bytes; 0: simBatch
	inFlight   int // the most unacknowledged batches; 0: no limit
}

type simResult struct {
	p50, p99, lightP99 time.Duration
	rate, placed       float64       // bytes per second, and the share of them that was placed
	congested, planned time.Duration // for how long groups were heavy, and the model had a plan
}

type sim struct {
	rng       *rand.Rand
	now       time.Time
	volume    simVolume
	writeOnce int64
	model     *diskmodel.Model
	groups    grouper
	queue     []Entry // Position is the time of arrival
	queued    int64
	dirty     int64           // bytes in frames that await write-back
	placed    map[uint64]bool // whether a log's last portion was
	streaks   [1001]diskmodel.Streak
}

func newSim(seed uint64, actual, configured diskmodel.Limits, writeOnce int64) *sim {
	s := &sim{rng: rand.New(rand.NewPCG(seed, 74)), now: time.Unix(1e6, 0), volume: simVolume{Limits: actual, latency: time.Millisecond},
		writeOnce: writeOnce, model: diskmodel.New(writeOnce), groups: newGrouper(32 << 20), placed: map[uint64]bool{}}
	s.model.Configure(configured)
	return s
}

func (s *sim) run(l simLoad, d time.Duration) (r simResult) {
	if l.batch == 0 {
		l.batch = simBatch
	}
	var all, light []time.Duration
	var group []Entry
	var bytes, placed int64
	next, nextLight, end := s.now, s.now, s.now.Add(d)
	add := func(log, n int, at time.Time) {
		s.queue, s.queued = append(s.queue, Entry{Log: uint64(log), Batch: simBytes[:n], Position: at.UnixNano()}), s.queued+int64(n)
	}
	arrive := func(flushing int) {
		for ; !next.After(s.now); next = next.Add(time.Duration(s.rng.ExpFloat64() * 1e9 * float64(l.batch) / float64(l.rate))) {
			if s.queued >= simQueue || l.inFlight > 0 && flushing+len(s.queue) >= l.inFlight {
				next = s.now
				break
			}
			add(1+s.rng.IntN(l.logs), l.batch, next)
		}
		for ; l.inFlight == 0 && !nextLight.After(s.now); nextLight = nextLight.Add(50 * time.Millisecond) {
			add(0, 100, nextLight)
		}
	}
	for wait := (delay{}); s.now.Before(end); {
		arrive(0)
		if len(s.queue) == 0 || s.now.Before(wait.until) && !wait.over(len(s.queue), s.queued) {
			s.now = s.now.Add(250 * time.Microsecond)
			continue
		}
		began := s.now
		s.groups.follow(s.model, func() time.Time { return began })
		group, s.queue = s.groups.take(group[:0], s.queue)
		portions := s.flush(group)
		arrive(len(group))
		s.groups.observe(s.now.Sub(began))
		g := tally(s.model, group, portions, began, s.now)
		s.queued -= g.Bytes
		g.Queued, wait = s.queued, nextDelay(s.model, group, s.queue, g)
		s.model.Observe(g)

		bytes, placed = bytes+g.Bytes, placed+g.Placed
		if g.Bytes >= HeavyGroup {
			r.congested += s.now.Sub(began)
		}
		if s.model.Interval() > 0 {
			r.planned += max(s.now.Sub(began), s.model.Interval())
		}
		for _, e := range group {
			if took := s.now.Sub(time.Unix(0, e.Position)); e.Log == 0 {
				light = append(light, took)
			} else {
				all = append(all, took)
			}
		}
	}
	quantile := func(v []time.Duration, percent int) time.Duration {
		slices.Sort(v)
		if len(v) == 0 {
			return 0
		}
		return v[len(v)*percent/100]
	}
	r.p50, r.p99, r.lightP99 = quantile(all, 50), quantile(all, 99), quantile(light, 99)
	r.rate, r.placed = float64(bytes)/d.Seconds(), float64(placed)/float64(bytes)
	return r
}

// flush places portions as the engine does, advances the time to the end of the flush, and returns their number.
func (s *sim) flush(group []Entry) (portions int) {
	sizes, counts, total := map[uint64]int64{}, map[uint64]int64{}, int64(0)
	for _, e := range group {
		sizes[e.Log] += int64(len(e.Batch))
		counts[e.Log]++
		total += int64(len(e.Batch))
	}
	others, once := s.model.Thresholds(total, s.now)
	var frame, bytes, ops int64
	for log, n := range sizes {
		least := others
		if s.model.Once(log) {
			least = once
		}
		was := s.placed[log]
		s.placed[log] = s.writeOnce >= 0 && n/counts[log] >= diskmodel.LeastBatch(s.writeOnce) && s.streaks[log].Places(least, n, was, s.now)
		if s.placed[log] != was { // the segment's last page is read or written
			ops++
		}
		if s.placed[log] {
			portions, bytes, ops = portions+1, bytes+n+10<<10, ops+1+n/simOp
		} else {
			frame += n
		}
	}
	for i := range group {
		group[i].Placed = s.placed[group[i].Log]
	}
	pieces := s.dirty / simOp // of write-back, which the group finds ahead of it
	s.dirty += frame - pieces*simOp
	s.now = s.volume.do(s.now, pieces*simOp+bytes+frame+4096, pieces+ops+1+frame/simOp)
	if portions > 0 { // the journal's blocks, and then its commit block
		s.now = s.volume.do(s.volume.do(s.now, 8192, 1), 4096, 1)
	}
	return portions
}

const ms = time.Millisecond

func TestConfiguredLimitsPreventCongestion(t *testing.T) {
	testenv.SkipSlowRace(t)
	for seed, c := range []struct {
		load     simLoad
		p50, p99 time.Duration
	}{
		{simLoad{rate: 40e6, logs: 200}, 2 * ms, 4 * ms},
		{simLoad{rate: 60e6, logs: 200}, 30 * ms, 50 * ms},
		{simLoad{rate: 60e6, logs: 1000}, 130 * ms, 180 * ms},
		{simLoad{rate: 80e6, logs: 1}, 6 * ms, 10 * ms},
		{simLoad{rate: 80e6, logs: 16}, 9 * ms, 15 * ms},
		{simLoad{rate: 80e6, logs: 200}, 60 * ms, 90 * ms},
		{simLoad{rate: 100e6, logs: 200}, 60 * ms, 100 * ms},
		{simLoad{rate: 80e6, logs: 16, batch: 300_000}, 7 * ms, 20 * ms},
	} {
		s := newSim(uint64(seed), cloudLimits, cloudLimits, simWriteOnce)
		onset := s.run(c.load, 2*time.Second)
		r := s.run(c.load, 5*time.Second)
		if r.p50 > c.p50 || r.p99 > c.p99 || r.lightP99 > 25*ms || r.rate < 0.93*float64(c.load.rate) || onset.p99 > c.p99+150*ms {
			t.Errorf("%+v, seed %d: %+v after %+v", c.load, seed, r, onset)
		}
		if c.load.batch == 0 && r.congested > 0 {
			t.Errorf("%+v, seed %d: a queue stood for %v", c.load, seed, r.congested)
		}
	}
}

func TestTheEstimateSettlesAndStaysSettled(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, logs := range []int{16, 200} {
		s, load := newSim(1, cloudLimits, diskmodel.Limits{}, simWriteOnce), simLoad{rate: 80e6, logs: logs}
		if r := s.run(load, 45*time.Second); r.congested > 5*time.Second { // the estimate and its first two tests
			t.Errorf("%d logs, at first: %+v", logs, r)
		}
		settled := s.model.Status()
		r := s.run(load, 30*time.Second)
		if now := s.model.Status(); !now.Estimated || now.Throughput < 100e6 || now.Throughput > 135e6 || now.Limits != settled.Limits {
			t.Errorf("%d logs: the estimate went from %+v to %+v", logs, settled, now)
		}
		if r.congested > 0 || r.p99 > time.Duration(20+logs*2/3)*ms {
			t.Errorf("%d logs: %+v", logs, r)
		}
		s.run(simLoad{rate: 40e6, logs: logs}, time.Second)
		if r := s.run(simLoad{rate: 40e6, logs: logs}, 2*time.Second); r.planned > 0 || r.p99 > 4*ms {
			t.Errorf("%d logs, at a load that fits: %+v", logs, r)
		}
		s.now = s.now.Add(time.Hour)
		if r := s.run(load, 5*time.Second); r.congested > 500*ms {
			t.Errorf("%d logs, an hour later: %+v", logs, r)
		}
	}
}

// No log waits for a turn five seconds after the disk can write the load twice again.
func TestLatencyReturnsAfterCongestion(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	disks := map[string]simVolume{
		"fast":         {Limits: diskmodel.Limits{Throughput: 2e9, IOPS: 100_000}, latency: 300 * time.Microsecond},
		"costly syncs": {Limits: diskmodel.Limits{Throughput: 480e6, IOPS: 4000}, latency: 5 * ms},
	}
	slowFor := func(d time.Duration) func(*sim, simLoad) {
		return func(s *sim, l simLoad) {
			healthy := s.volume
			s.volume.Limits = cloudLimits
			s.run(l, d)
			s.volume = healthy
		}
	}
	causes := map[string]func(*sim, simLoad){
		"briefly slow": slowFor(2 * time.Second),
		"slow":         slowFor(12 * time.Second),
		"stall": func(s *sim, l simLoad) {
			s.volume.bytesAt = s.now.Add(3 * time.Second)
			s.run(l, 3*time.Second)
		},
		"burst": func(s *sim, l simLoad) {
			l.rate = 300e6
			s.run(l, 8*time.Second)
		},
	}
	for disk, volume := range disks {
		for cause, congest := range causes {
			for _, load := range []simLoad{{rate: 100e6, logs: 16, batch: 32_000}, {rate: 60e6, logs: 200, batch: 64_000}, {rate: 140e6, logs: 200}, {rate: 100e6, logs: 1000}} {
				s := newSim(1, volume.Limits, diskmodel.Limits{}, simWriteOnce)
				s.volume = volume
				before := s.run(load, time.Second)
				congest(s, load)
				s.run(load, 5*time.Second)
				if cause == "slow" { // The estimate has been renewed, as for a throttled disk (M3).
					s.run(load, 12*time.Second)
				}
				if r := s.run(load, 2*time.Second); r.planned > 0 || r.p50 > before.p50*13/10 {
					t.Errorf("%s, %s, %+v: p50 went from %v to %v, with a plan for %v", disk, cause, load, before.p50, r.p50, r.planned)
				}
			}
		}
	}
}

func TestOnlyBusyLogsTakeTurnsOnAFastDisk(t *testing.T) {
	testenv.SkipSlowRace(t)
	disk := diskmodel.Limits{Throughput: 480e6, IOPS: 4000}
	for _, c := range []struct {
		load  simLoad
		turns bool
		p99   time.Duration
	}{
		{simLoad{rate: 300e6, logs: 16}, false, 40 * ms}, // Their portions are large enough without turns.
		{simLoad{rate: 300e6, logs: 200}, true, 200 * ms},
		{simLoad{rate: 300e6, logs: 200, batch: 64_000}, true, 200 * ms},
		{simLoad{rate: 240e6, logs: 1000}, false, 400 * ms},
	} {
		s := newSim(1, disk, diskmodel.Limits{}, simWriteOnce)
		s.run(c.load, 5*time.Second)
		if r := s.run(c.load, 4*time.Second); r.planned > 0 != c.turns || r.p99 > c.p99 || r.rate < 0.95*float64(c.load.rate) {
			t.Errorf("%+v: %+v", c.load, r)
		}
		s.model.Configure(disk)
		if r := s.run(c.load, 2*time.Second); r.planned == 0 {
			t.Errorf("%+v: configured limits start no plan: %+v", c.load, r)
		}
	}
}

// A plan must not cost throughput, whether the queue is full or the producers wait for their acknowledgements.
func TestAPlanKeepsTheThroughput(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	seeks := diskmodel.Limits{Throughput: 150e6, IOPS: 150}
	for _, c := range []struct {
		limits diskmodel.Limits
		load   simLoad
		least  float64 // of what the same load reaches if every byte is written twice
	}{
		{cloudLimits, simLoad{logs: 200}, 1.7},
		{cloudLimits, simLoad{logs: 1000}, 1.5},
		{cloudLimits, simLoad{logs: 16, inFlight: 80}, 1.4},
		{cloudLimits, simLoad{logs: 1, inFlight: 5}, 0.8},
		{cloudLimits, simLoad{logs: 1000, inFlight: 20}, 0.8},
		{cloudLimits, simLoad{logs: 200, batch: 4000}, 0.99},
		{seeks, simLoad{logs: 200}, 0.95},
	} {
		c.load.rate = 1e9
		twice := newSim(1, c.limits, c.limits, -1).run(c.load, 4*time.Second)
		for _, configured := range []diskmodel.Limits{c.limits, {}} {
			s := newSim(1, c.limits, configured, simWriteOnce)
			s.run(c.load, 3*time.Second)
			r := s.run(c.load, 3*time.Second)
			if r.rate < c.least*twice.rate {
				t.Errorf("%+v on %+v, configured %+v: %.0f bytes per second, and %.0f if written twice", c.load, c.limits, configured, r.rate, twice.rate)
			}
		}
	}
}

func TestTheStatusSaysWhatThroughputIsNeeded(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, c := range []struct {
		load       simLoad
		configured diskmodel.Limits
		writeOnce  int64
		want       float64
		planned    bool
	}{
		{simLoad{rate: 50e6}, cloudLimits, simWriteOnce, 0, false},
		{simLoad{rate: 80e6}, cloudLimits, simWriteOnce, 200e6, true},
		{simLoad{rate: 80e6}, diskmodel.Limits{}, simWriteOnce, 200e6, true},
		{simLoad{rate: 80e6}, diskmodel.Limits{Throughput: 125e6}, simWriteOnce, 200e6, true},
		{simLoad{rate: 80e6, batch: 300_000}, cloudLimits, simWriteOnce, 0, false},
		{simLoad{rate: 59e6}, cloudLimits, -1, 147e6, false},
		{simLoad{rate: 59e6}, cloudLimits, 32 << 20, 147e6, false},
		{simLoad{rate: 59e6, batch: 4000}, cloudLimits, simWriteOnce, 147e6, false},
	} {
		c.load.logs = 16
		name := fmt.Sprintf("%+v", c)
		s := newSim(1, cloudLimits, c.configured, c.writeOnce)
		s.run(c.load, 3*time.Second)
		if s.model.Status().Needed != 0 {
			t.Errorf("%s: a burst is reported", name)
		}
		r := s.run(c.load, 7*time.Second)
		now := s.model.Status()
		if got := float64(now.Needed); got < 0.95*c.want || got > 1.05*c.want || r.planned > 0 != c.planned {
			t.Errorf("%s: %+v, %+v", name, now, r)
		}
		if !c.planned && c.load.batch < simWriteOnce && r.placed > 0 {
			t.Errorf("%s: %.2f of the bytes were placed", name, r.placed)
		}
		if now.AsOf(s.now.Add(time.Minute)).Needed != 0 {
			t.Errorf("%s: the report outlasts the load", name)
		}
		if c.planned { // the advice works
			s.volume.Throughput = now.Needed
			s.model.Configure(s.volume.Limits)
			s.run(c.load, 2*time.Second)
			if r := s.run(c.load, time.Second); r.planned > 0 || r.p99 > 5*ms {
				t.Errorf("%s: with the needed throughput: %+v", name, r)
			}
		}
		s.run(simLoad{rate: 10e6, logs: 16}, 6*time.Second)
		if s.model.Status().Needed != 0 {
			t.Errorf("%s: a light load is reported", name)
		}
	}
}
