package plan

import (
	"math"
	"testing"
	"time"
)

func TestDiskBytes(t *testing.T) {
	t.Parallel()
	// day writes 1 MB/s for a day.
	day := func(name, beside string, topic Topic) Scenario {
		return Scenario{Name: name, Beside: beside, Produce: []Produce{{Topic: topic, Value: Value{Kind: "bytes", Size: 1000}}},
			Stages: []Stage{{Kind: "hold", Duration: 24 * time.Hour, From: 1000, To: 1000}}}
	}
	a, b := Topic{Name: "a"}, Topic{Name: "b"}
	hourly := Topic{Name: "a", Partitions: 24, Config: []Config{{"retention.ms", "3600000"}, {"segment.ms", "600000"}}}
	sized := Topic{Name: "a", Partitions: 2, Config: []Config{{"retention.bytes", "50000000"}, {"segment.bytes", "10000000"}}}
	for name, c := range map[string]struct {
		scenarios []Scenario
		brokers   int
		wantMB    float64
	}{
		"everything is kept":    {[]Scenario{day("1", "", a)}, 1, 86_400},
		"three replicas":        {[]Scenario{day("1", "", a)}, 5, 3 * 86_400},
		"retention by time":     {[]Scenario{day("1", "", hourly)}, 1, 3600 + 600 + 2},
		"retention by size":     {[]Scenario{day("1", "", sized)}, 1, 100 + 20 + 2},
		"one topic after other": {[]Scenario{day("1", "", a), day("2", "", b)}, 1, 86_400},
		"the same topic again":  {[]Scenario{day("1", "", a), day("2", "", a)}, 1, 2 * 86_400},
		"concurrent scenarios":  {[]Scenario{day("1", "", a), day("2", "1", b)}, 1, 2 * 86_400},
	} {
		p := Plan{Scenarios: c.scenarios}
		if got := float64(p.DiskBytes(c.brokers)) / 1e6; math.Abs(got-c.wantMB) > 1 {
			t.Errorf("%s: %.0f MB, want %.0f", name, got, c.wantMB)
		}
	}
}
