package observe

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/timing"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func tick(n int) time.Time { return epoch.Add(time.Duration(n) * Interval) }

func wantSeries(t *testing.T, what string, got Series, want ...float32) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestRates(t *testing.T) {
	h := NewHistory(epoch)
	h.Add(Sample{Time: tick(1), Topics: []TopicSample{{Name: "a", BytesIn: 50}}})
	h.Add(Sample{Time: tick(2), Topics: []TopicSample{{Name: "a", BytesIn: 150}, {Name: "secret", BytesIn: 5000}}})
	h.Add(Sample{Time: tick(4), Topics: []TopicSample{{Name: "a", BytesIn: 450}, {Name: "secret", BytesIn: 5000}}}) // late
	q := TrafficQuery{Window{Length: 5 * Interval}, []string{"a", "secret", "idle"}}
	all := h.Traffic(q, nil)
	wantSeries(t, "total", all.Total.BytesIn, Unknown, 10, 1020, 30, 30)
	wantSeries(t, "secret", all.Topics["secret"].BytesIn, Unknown, 0, 1000, 0, 0)
	wantSeries(t, "idle", all.Topics["idle"].BytesIn, Unknown, 0, 0, 0, 0)
	some := h.Traffic(q, func(topic string) bool { return topic != "secret" })
	wantSeries(t, "visible total (V1)", some.Total.BytesIn, Unknown, 10, 20, 30, 30)
	if _, ok := some.Topics["secret"]; ok {
		t.Error("a hidden topic is reported")
	}
	wantSeries(t, "means", h.Traffic(TrafficQuery{Window: Window{6 * Interval, 3}}, nil).Total.BytesIn, Unknown, 515, 30)

	h.Add(Sample{Time: tick(5), Topics: []TopicSample{{Name: "a", ID: [16]byte{1}, BytesIn: 5}}})
	wantSeries(t, "re-created", h.Traffic(q, nil).Topics["a"].BytesIn, 0, 0, 0, 0, 1)
}

// TestHistoryIsBounded checks V3, and that a topic that does not fit is unknown and not idle.
func TestHistoryIsBounded(t *testing.T) {
	h, topics := NewHistory(epoch), make([]TopicSample, maxSeries+1)
	for i := range topics {
		topics[i] = TopicSample{Name: fmt.Sprint(i), BytesIn: 5}
	}
	last := TrafficQuery{Topics: []string{fmt.Sprint(maxSeries)}}
	h.Add(Sample{Time: tick(1), Topics: topics})
	if r := h.Traffic(last, nil); h.pool.used != maxSeries ||
		r.Topics[last.Topics[0]].BytesIn.Last() != Unknown || r.Total.BytesIn.Last() != maxSeries+1 {
		t.Errorf("%d series, %+v", h.pool.used, r)
	}
	h.Add(Sample{Time: tick(2 + maxSamples), Topics: topics}) // idle for an hour
	topics[maxSeries].BytesIn += 10
	h.Add(Sample{Time: tick(3 + maxSamples), Topics: topics})
	if got := h.Traffic(last, nil).Topics[last.Topics[0]].BytesIn.Last(); h.pool.used != 1 || got != 2 {
		t.Errorf("%d series, and a rate of %v", h.pool.used, got)
	}
	h.Add(Sample{Time: tick(4 + maxSamples)})
	if h.pool.used != 0 || len(h.topics) != 0 {
		t.Errorf("deleted topics keep %d series and %d entries", h.pool.used, len(h.topics))
	}
}

func TestResources(t *testing.T) {
	for growth, want := range map[struct{ own, others int64 }]time.Duration{
		{}: 0, {own: -1 << 20}: 0, {own: 1 << 20}: 10_000 * Interval, {others: 1 << 20}: 0, {1 << 20, 1 << 22}: 10_000 * Interval,
	} {
		h, latency := NewHistory(epoch), new(timing.Histogram)
		const samples = maxSamples + 10
		for n := 1; n <= samples; n++ {
			if n == samples-1 {
				latency.Observe(time.Second)
			}
			h.Add(Sample{Time: tick(n), Produce: latency.Snapshot(), DiskTotal: 1 << 36, LogBytes: 1<<30 + int64(n)*growth.own,
				DiskFree: 10_000<<20 + int64(samples-n)*(growth.own+growth.others)})
			if n == 10 && h.Resources(Window{}).DiskFullIn != 0 {
				t.Error("a forecast from ten samples")
			}
		}
		r := h.Resources(Window{Length: 3 * Interval})
		if r.DiskFullIn.Round(Interval) != want {
			t.Errorf("growth %d: full in %v, want %v", growth, r.DiskFullIn, want)
		}
		if p := r.ProduceP99; p[0] != Unknown || p[1] < 1 || p[1] > 1.25 || p[2] != Unknown {
			t.Errorf("p99: %v", p)
		}
	}
}

func TestGroupHistory(t *testing.T) {
	h := NewHistory(epoch)
	add := func(n int, known bool, committed, end int64) (g GroupReport) {
		h.Add(Sample{Time: tick(n), Groups: []GroupSample{
			{Group: "g", Topic: "a", Partitions: 1, Known: known, Committed: committed, End: end, Lag: end - committed},
			{Group: "g", Topic: "secret", Partitions: 1, Known: true, End: int64(n) * 1e6, Lag: int64(n) * 1e6},
		}})
		g = GroupReport{ID: "g", Commits: []Commit{{Topic: "a"}, {Topic: "a", Partition: 1}}}
		h.FillGroup(&g, Window{Length: 4 * Interval})
		return g
	}
	add(1, true, 0, 10)
	if g := add(2, true, 50, 110); g.In != 20 || g.Out != 10 || g.Period != Interval {
		t.Errorf("%+v", g)
	}
	if g := add(3, true, 0, 110); g.Period != 0 {
		t.Errorf("an offset reset gives rates: %+v", g)
	}
	wantSeries(t, "lag", add(4, false, 0, 0).History, 10, 60, 110, Unknown)
	var g GroupReport
	for n := 5; n < 40; n++ {
		g = add(n, true, int64(n*5), int64(n*5))
	}
	if g.Period != ratePeriod || g.Out != 1 {
		t.Errorf("%+v", g)
	}
}

func TestRefusals(t *testing.T) {
	var s Refusals
	explained := 0
	add := func(at time.Duration, name string) {
		s.Add(epoch.Add(at), Refusal{Name: name, ClientID: at.String()}, "", func() (string, string) {
			explained++
			return strings.Repeat("r", 1<<20), fmt.Sprint(explained)
		})
	}
	add(0, "repeated")
	add(time.Second, "repeated")
	for i := range maxRefusals {
		add(time.Second, fmt.Sprint(i, strings.Repeat("n", 1<<10)))
		if i == 0 {
			add(time.Minute, "repeated")
		}
	}
	all := s.List()
	oldest := all[len(all)-1]
	if len(all) != maxRefusals || len(all[0].Name) != maxNameBytes || len(all[0].Reason) != maxReasonBytes {
		t.Errorf("%d refusals, such as %.100v", len(all), all[0])
	}
	if oldest.Name != "repeated" || oldest.Count != 3 || oldest.Fix != "3" || oldest.Last.Sub(oldest.First) != time.Minute {
		t.Errorf("%.100v", oldest)
	}
}

func TestConnections(t *testing.T) {
	var s Connections
	open := func(client string, fetched int64, throttledUntil time.Time) *Conn {
		c := new(Conn)
		c.Peer.Store(&Peer{ClientID: client, Host: "h"})
		c.Fetched.Store(fetched)
		c.FetchThrottled.Store(throttledUntil.UnixNano())
		s.Add(c, epoch)
		return c
	}
	open("a", 1, tick(100))
	open("a", 2, epoch)
	s.Remove(open("a", 4, epoch))
	for i := range maxConnectionRows {
		open(fmt.Sprint(i), 0, epoch)
	}
	if rows, omitted := s.List(tick(1)); len(rows) != maxConnectionRows || omitted != 1 ||
		rows[0] != (Connection{ClientID: "a", Host: "h", Count: 2, Fetched: 3, Age: Interval}) {
		t.Errorf("%d rows, %d omitted, first %+v", len(rows), omitted, rows[0])
	}
	if got := s.Throttled([]Consumer{{"a", "h"}, {"a", "elsewhere"}, {"1", "h"}}, tick(101)); !slices.Equal(got, []Consumer{{"a", "h"}}) {
		t.Errorf("throttled: %v", got)
	}
}
