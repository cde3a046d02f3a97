package diskmodel

import (
	"testing"
	"time"
)

var cloud = Limits{Throughput: 125e6, IOPS: 3000}

// logs is a number of logs with the same load.
type logs struct {
	count       int
	rate, batch float64
	once        bool // in the previous plan
}

// planned updates p for a steady load, and returns how many logs of each kind take turns.
func planned(p *plan, l Limits, writeOnce int64, load ...logs) (once []int) {
	var d demand
	var kinds []int
	p.logs = map[uint64]*logLoad{}
	for kind, x := range load {
		for range x.count {
			id, bytes := uint64(len(kinds)), x.rate*shareTime.Seconds()
			p.logs[id] = &logLoad{id: id, bytes: bytes, batches: bytes / x.batch, once: x.once}
			kinds = append(kinds, kind)
			d.load += x.rate
			if x.batch < float64(writeOnce) {
				d.small += x.rate
			}
		}
	}
	p.update(l, float64(l.Throughput), d, writeOnce, window)
	once = make([]int, len(load))
	for id, x := range p.logs {
		if x.once {
			once[kinds[id]]++
		}
	}
	return once
}

func TestWhichLogsTakeTurns(t *testing.T) {
	overload := logs{count: 10, rate: 12e6, batch: 64e3}
	for name, c := range map[string]struct {
		log                     logs
		writeOnce, leastPortion int64
		want                    int
	}{
		"busy":                     {logs{1, 2e6, 16e3, false}, 256 << 10, 0, 1},
		"light":                    {logs{1, 1e6, 16e3, false}, 256 << 10, 0, 0},
		"small batches":            {logs{1, 2e6, 4e3, false}, 256 << 10, 0, 0},
		"small portions":           {logs{1, 2e6, 16e3, false}, 1 << 20, 0, 0},
		"placed anyway":            {logs{1, 2e6, 300e3, false}, 256 << 10, 0, 0},
		"too slow for a fast disk": {logs{1, 2e6, 16e3, false}, 256 << 10, 2 << 20, 0},
	} {
		got := planned(&plan{leastPortion: c.leastPortion}, cloud, c.writeOnce, overload, c.log)
		if got[0] != overload.count || got[1] != c.want {
			t.Errorf("%s: %v logs take turns, want [%d %d]", name, got, overload.count, c.want)
		}
	}
}

func TestTurnsStayWithinTheIOPS(t *testing.T) {
	var p plan
	once := planned(&p, cloud, 256<<10, logs{count: 3000, rate: 40e3, batch: 16e3})[0]
	if once < 1000 || p.cycle > longestCycle {
		t.Errorf("%d logs take turns, each every %v", once, p.cycle)
	}
	planned(&p, Limits{Throughput: 150e6, IOPS: 150}, 256<<10, logs{count: 100, rate: 1e6, batch: 16e3})
	if p.interval != longestInterval {
		t.Errorf("on a disk that seeks, groups start every %v", p.interval)
	}
}

func TestAPlanSwitchesFewLogs(t *testing.T) {
	// 120 MB/s must fall to 100, and each log saves 3 MB/s less the overhead of its portions.
	if got := planned(new(plan), cloud, 256<<10, logs{20, 3e6, 100e3, false}); got[0] != 8 {
		t.Errorf("a new plan has %d logs, want 8", got[0])
	}
	got := planned(new(plan), cloud, 256<<10, logs{10, 3.1e6, 100e3, false}, logs{10, 2.9e6, 100e3, true})
	if got[0] != 0 || got[1] != 10 {
		t.Errorf("%v logs take turns, want only the 10 that did before", got)
	}
}

func TestAPlanOutlastsALull(t *testing.T) {
	var p plan
	run := func(rate float64, d time.Duration) bool {
		for range d / window {
			planned(&p, cloud, 256<<10, logs{count: 10, rate: rate / 10, batch: 16e3})
		}
		return p.over
	}
	switch {
	case run(53e6, time.Second) || !p.tracking:
		t.Error("a load just below the limit must be tracked, and get no plan")
	case !run(80e6, window) || !run(53e6, time.Second):
		t.Error("the plan ended just below the limit")
	case !run(10e6, endingTime-window):
		t.Error("the plan ended between two waves")
	case run(10e6, window) || p.tracking:
		t.Error("a light load keeps its plan, or is tracked")
	}
}

func TestIdleLogsAreForgotten(t *testing.T) {
	var p plan
	planned(&p, cloud, 256<<10, logs{count: 10, rate: 8e6, batch: 16e3}, logs{count: 1000, rate: 1, batch: 100})
	if len(p.logs) != 10 {
		t.Errorf("%d logs are tracked, want 10", len(p.logs))
	}
}
