package observe

import (
	"sync"
	"time"

	"github.com/streambus/streambus/engine/timing"
)

// Sample is the state of a broker at one moment.
type Sample struct {
	Time                time.Time
	Topics              []TopicSample
	Groups              []GroupSample // of the groups that it coordinates
	Produce             timing.Snapshot
	DiskTotal, DiskFree int64 // bytes, of the file system; -1: unknown
	LogBytes            int64 // of the partitions on it
}

// TopicSample is a topic's traffic on this broker since it started.
type TopicSample struct {
	Name                         string
	ID                           [16]byte
	BytesIn, RecordsIn, BytesOut uint64
}

// GroupSample sums up a group's partitions of one topic.
type GroupSample struct {
	Group, Topic string
	Partitions   int
	Known        bool  // every leader has responded
	Committed    int64 // the sum of the committed offsets
	End          int64 // the sum of the high watermarks
	Lag          int64
}

// ratePeriod is the period over which a group's rates are averaged. It spans many commits.
const ratePeriod = time.Minute

// History keeps a broker's samples of the last hour. It is safe for concurrent use, and no request handler takes its
// lock.
type History struct {
	mu         sync.RWMutex
	began      time.Time
	last       Sample // without its lists
	n          int    // samples so far
	pool       trackPool
	total      rateTracks
	p99, disk  track
	logs       track // Sample.LogBytes
	topics     map[string]*topicHistory
	groups     map[groupTopic]*groupHistory
	brokerPool trackPool // for the six tracks above, which must always fit
}

type rateTracks struct{ bytesIn, recordsIn, bytesOut track }

type topicHistory struct {
	rateTracks
	last TopicSample
	seen int
}

type groupTopic struct{ group, topic string }

type groupHistory struct {
	lag    track
	recent []groupPoint // within ratePeriod, with the same partitions
	seen   int
}

type groupPoint struct {
	time           time.Time
	partitions     int
	committed, end int64
}

// NewHistory returns the History of a broker whose counters are zero at the given time.
func NewHistory(now time.Time) *History {
	return &History{began: now, last: Sample{Time: now, DiskTotal: -1},
		topics: map[string]*topicHistory{}, groups: map[groupTopic]*groupHistory{}}
}

// Add records a sample. It should be called every Interval; a late sample also fills the intervals that were missed.
func (h *History) Add(s Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seconds, before := s.Time.Sub(h.last.Time).Seconds(), h.n
	if seconds <= 0 {
		return
	}
	h.n = max(h.n+1, int(s.Time.Sub(h.began).Round(Interval)/Interval))
	h.addTopics(s.Topics, seconds)
	h.addGroups(s, before)
	p99, used := float32(Unknown), float32(Unknown)
	if requests := s.Produce.Minus(&h.last.Produce); requests.Count > 0 {
		p99 = float32(requests.Quantile(0.99).Seconds())
	}
	if s.DiskTotal > 0 {
		used = float32(s.DiskTotal - s.DiskFree)
	}
	h.p99.set(&h.brokerPool, h.n, p99)
	h.disk.set(&h.brokerPool, h.n, used)
	h.logs.set(&h.brokerPool, h.n, float32(s.LogBytes))
	h.last, h.last.Topics, h.last.Groups = s, nil, nil
}

func (h *History) addTopics(all []TopicSample, seconds float64) {
	var total [3]float32
	for _, s := range all {
		t := h.topics[s.Name]
		if t == nil || t.last.ID != s.ID { // a new topic had no traffic before
			if t != nil {
				t.free(&h.pool)
			}
			t = new(topicHistory)
			t.set(&h.pool, h.n-1, [3]float32{})
			h.topics[s.Name] = t
		}
		rate := func(now, before uint64) float32 { return float32(float64(now-min(before, now)) / seconds) }
		rates := [3]float32{rate(s.BytesIn, t.last.BytesIn), rate(s.RecordsIn, t.last.RecordsIn), rate(s.BytesOut, t.last.BytesOut)}
		t.set(&h.pool, h.n, rates)
		t.last, t.seen = s, h.n
		for i, r := range rates {
			total[i] += r
		}
	}
	h.total.set(&h.brokerPool, h.n, total)
	for name, t := range h.topics {
		if t.seen != h.n {
			t.free(&h.pool)
			delete(h.topics, name)
		}
	}
}

func (h *History) addGroups(s Sample, before int) {
	for _, in := range s.Groups {
		g := h.groups[groupTopic{in.Group, in.Topic}]
		if g == nil {
			g = &groupHistory{lag: track{first: before, next: before}}
			h.groups[groupTopic{in.Group, in.Topic}] = g
		}
		g.seen = h.n
		if !in.Known {
			g.lag.set(&h.pool, h.n, Unknown)
			g.recent = g.recent[:0]
			continue
		}
		g.lag.set(&h.pool, h.n, float32(in.Lag))
		if n := len(g.recent); n > 0 && (g.recent[n-1].partitions != in.Partitions || g.recent[n-1].committed > in.Committed) {
			g.recent = g.recent[:0] // a new partition or an offset reset is not a rate
		}
		for len(g.recent) > 0 && s.Time.Sub(g.recent[0].time) > ratePeriod+Interval/2 {
			g.recent = g.recent[:copy(g.recent, g.recent[1:])]
		}
		g.recent = append(g.recent, groupPoint{s.Time, in.Partitions, in.Committed, in.End})
	}
	for key, g := range h.groups {
		if g.seen != h.n {
			g.lag.free(&h.pool)
			delete(h.groups, key)
		}
	}
}

func (r *rateTracks) set(pool *trackPool, n int, rates [3]float32) {
	r.bytesIn.set(pool, n, rates[0])
	r.recordsIn.set(pool, n, rates[1])
	r.bytesOut.set(pool, n, rates[2])
}

func (r *rateTracks) free(pool *trackPool) {
	r.bytesIn.free(pool)
	r.recordsIn.free(pool)
	r.bytesOut.free(pool)
}

func (r *rateTracks) rates(w Window) Rates {
	return Rates{r.bytesIn.series(w, false), r.recordsIn.series(w, false), r.bytesOut.series(w, false)}
}

// Traffic reports the rates. visible says whether the caller may see a topic; nil allows all (V1).
func (h *History) Traffic(q TrafficQuery, visible func(topic string) bool) *TrafficReport {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var idle rateTracks
	idle.set(nil, h.n, [3]float32{})
	out := &TrafficReport{Total: h.total.rates(q.Window), Topics: map[string]Rates{}}
	if visible != nil {
		out.Total = idle.rates(q.Window)
		for name, t := range h.topics {
			if visible(name) {
				out.Total.add(t.rates(q.Window))
			}
		}
	}
	for _, name := range q.Topics {
		if visible != nil && !visible(name) {
			continue
		}
		if t := h.topics[name]; t != nil {
			out.Topics[name] = t.rates(q.Window)
		} else {
			out.Topics[name] = idle.rates(q.Window)
		}
	}
	return out
}

// Resources reports the latency and the disk.
func (h *History) Resources(w Window) *Resources {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return &Resources{ProduceP99: h.p99.series(w, true), DiskUsed: h.disk.series(w, false), DiskTotal: h.last.DiskTotal,
		DiskFullIn: h.diskFullIn()}
}

// diskFullIn extrapolates the growth of the broker's own logs, as far as the file system shows it too. Other programs
// that share the file system reduce the free space, but their short bursts say nothing about the future.
func (h *History) diskFullIn() time.Duration {
	const horizon = 30 * 24 * time.Hour
	growth := min(h.growth(&h.logs), h.growth(&h.disk))
	if left := float64(h.last.DiskFree) / growth * float64(Interval); growth > 0 && left < float64(horizon) {
		return max(time.Duration(left), time.Second)
	}
	return 0
}

// growth returns a track's increase per Interval, or 0 if it is too early to tell. Least squares even out the sawtooth
// of retention.
func (h *History) growth(t *track) float64 {
	const minSamples = float64(5 * time.Minute / Interval)
	var n, sumX, sumY, sumXX, sumXY float64
	latest := float64(t.at(h.n - 1))
	for i := range maxSamples {
		if v := t.at(h.n - 1 - i); v >= 0 {
			x, y := float64(-i), float64(v)-latest
			n, sumX, sumY, sumXX, sumXY = n+1, sumX+x, sumY+y, sumXX+x*x, sumXY+x*y
		}
	}
	if n < minSamples {
		return 0
	}
	return (n*sumXY - sumX*sumY) / (n*sumXX - sumX*sumX)
}

// FillGroup adds the rates of the topics that g consumes to g and, unless w is zero, their lag history.
func (h *History) FillGroup(g *GroupReport, w Window) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	period, last := 2*ratePeriod, ""
	for _, c := range g.Commits {
		if c.Offset < 0 || c.Topic == last || !g.consumes(c) {
			continue
		}
		last = c.Topic
		one := h.groups[groupTopic{g.ID, c.Topic}]
		if one == nil {
			one = new(groupHistory)
		}
		if w != (Window{}) {
			g.History = g.History.plus(one.lag.series(w, false))
		}
		if len(one.recent) < 2 {
			period = 0
			continue
		}
		from, to := one.recent[0], one.recent[len(one.recent)-1]
		d := to.time.Sub(from.time)
		g.In += float64(max(to.end-from.end, 0)) / d.Seconds()
		g.Out += float64(to.committed-from.committed) / d.Seconds()
		period = min(period, d)
	}
	g.Period = period
	if last == "" || period == 0 {
		g.In, g.Out, g.Period = 0, 0, 0
	}
}
