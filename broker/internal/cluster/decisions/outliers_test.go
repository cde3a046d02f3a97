package decisions

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// disks runs Outliers on a cluster whose brokers report every second.
type disks struct {
	*cluster
	outliers Outliers
	mode     AutopilotMode
	now      time.Time
	verdict  Verdict
	cpuWait  load // the milliseconds that a flush also waits for a CPU; may be nil
}

func newDisks(t *testing.T, brokers int) *disks {
	d := &disks{cluster: newCluster(t, brokers), outliers: Outliers{Session: 3 * time.Second}, mode: AutopilotAll, now: time.Unix(1e9, 0)}
	d.policy.Autopilot = func() AutopilotSettings { return AutopilotSettings{Mode: d.mode} }
	d.do([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 1)}, nil)
	return d
}

// A load gives the flush latency in milliseconds and the megabytes of a broker in a second.
type load func(broker int32, second int) (ms, mb int)

// slowDisk is a load under which one broker's flushes take 400 ms, and the others' 2 ms.
func slowDisk(slow int32) load {
	return func(b int32, _ int) (int, int) {
		if b == slow {
			return 400, 10
		}
		return 2, 10
	}
}

// inPeriods is the load of a disk that, if it is slow at all, is slow for 4 s of every 10.
func inPeriods(slow bool, second int) (ms, mb int) {
	if slow && (second-1)%10 < 4 {
		return 400, 10
	}
	return 2, 10
}

// run returns the second in which a demotion first changes, or 0 if none does within the limit.
func (d *disks) run(limit int, l load) int {
	for second := 1; second <= limit; second++ {
		d.now = d.now.Add(time.Second)
		for id := int32(1); d.image.Registered[id] != nil; id++ {
			if ms, mb := l(id, second); !d.image.Registered[id].Fenced {
				f := Flushes{Period: time.Second, Latency: time.Duration(ms) * time.Millisecond, Bytes: int64(mb) << 20}
				if d.cpuWait != nil {
					ms, _ = d.cpuWait(id, second)
					f.CPUWait = time.Duration(ms) * time.Millisecond
				}
				d.outliers.Observe(d.image, id, f, d.now)
			}
		}
		d.verdict = d.outliers.Decide(d.policy, d.image, d.now)
		if changes := d.verdict.Changes(d.image); len(changes) > 0 {
			d.do(changes, nil)
			return second
		}
	}
	return 0
}

func TestOutliersDemote(t *testing.T) {
	third := func(f func(second int) (ms, mb int), othersMs, othersMB int) load {
		return func(b int32, second int) (int, int) {
			if b == 3 {
				return f(second)
			}
			return othersMs, othersMB
		}
	}
	always := func(ms, mb int) func(int) (int, int) { return func(int) (int, int) { return ms, mb } }
	every := func(n, then, otherwise int) func(int) (int, int) {
		return func(second int) (int, int) {
			if second%n == 0 {
				return then, 10
			}
			return otherwise, 10
		}
	}
	for _, x := range []struct {
		name string
		load load
		want int // the second of the demotion
	}{
		{"a slow disk", slowDisk(3), 15},
		{"a slow disk with a quick second now and then", third(every(5, 2, 400), 2, 10), 19},
		{"a slow disk that is idle most of the time", third(every(4, 400, 0), 2, 10), 60},
		{"a long flush now and then", third(every(6, 2900, 2), 2, 10), 0},
		{"a disk that is slow for 4 s of every 10", func(b int32, s int) (int, int) { return inPeriods(b == 3, s) }, 53},
		{"all disks take turns at that", func(b int32, s int) (int, int) { return inPeriods(true, s+3*int(b)) }, 0},
		{"an idle broker", third(always(0, 0), 2, 10), 0},
		{"idle witnesses", third(always(400, 0), 0, 0), 0},
		{"all disks are slow", third(always(400, 10), 100, 10), 0},
		{"all disks are slow, and one is much slower", third(always(600, 10), 100, 10), 15},
		{"a slower disk that is still fast", third(always(45, 10), 1, 10), 0},
		{"a broker that writes much more", third(always(400, 21), 2, 10), 0},
		{"two slow disks of three", func(b int32, _ int) (int, int) { return 2 + 400*int(b/2), 10 }, 0},
	} {
		d := newDisks(t, 3)
		if got := d.run(600, x.load); got != x.want || d.image.Demoted(3) != (x.want > 0) {
			t.Errorf("%s: brokers %v are demoted in second %d, want second %d", x.name, d.image.DemotedBrokers(), got, x.want)
		}
	}
}

// Three brokers of six share a busy partition, so the slow one is not the only one that writes much.
func TestOutliersDemoteBesideABusyPartition(t *testing.T) {
	d := newDisks(t, 6)
	busy := func(b int32, s int) (int, int) {
		ms, mb := slowDisk(6)(b, s)
		return ms, mb * int(b/4)
	}
	if got := d.run(600, busy); got != 15 || !d.image.Demoted(6) {
		t.Errorf("brokers %v are demoted in second %d", d.image.DemotedBrokers(), got)
	}
}

// Evidence that is too weak for a demotion is still reported, and does not shorten the wait for a later demotion.
func TestOutliersReportInDoubt(t *testing.T) {
	wantReport := func(d *disks, second int, why string) {
		t.Helper()
		if v := d.verdict; second != 0 || v.Slow == nil || v.Slow.Broker != 3 || !strings.Contains(v.Obstacle, why) {
			t.Errorf("the verdict is %+v in second %d, want a report of broker 3 with %q", v, second, why)
		}
	}
	d := newDisks(t, 3)
	wantReport(d, d.fenceAndRun(1, slowDisk(3)), "only one other broker")

	d = newDisks(t, 3)
	wantReport(d, d.run(600, func(b int32, s int) (int, int) {
		ms, mb := slowDisk(3)(b, s)
		return ms, mb + 20*int(b/3)
	}), "overloaded")
	if got := d.run(600, slowDisk(3)); got != 15 {
		t.Errorf("under an even load, the demotion comes in second %d", got)
	}
}

// A broker that waits for a CPU is reported as that, even if its estimate sometimes leaves the wait to the disk.
func TestOutliersNameTheCPU(t *testing.T) {
	d := newDisks(t, 3)
	d.cpuWait = func(b int32, _ int) (int, int) { return 200 * int(b/3), 0 }
	second := d.run(600, func(b int32, s int) (int, int) { return inPeriods(b == 3, s) })
	if v := d.verdict; second != 0 || v.Slow == nil || v.Slow.Broker != 3 || !v.Slow.CPU || v.Demotes() {
		t.Fatalf("the verdict is %+v in second %d, want a report of broker 3's CPU", v, second)
	}
	if got := d.run(600, slowDisk(3)); got != 15 || d.verdict.Slow.CPU {
		t.Errorf("with a slow disk too, the demotion comes in second %d, for %+v", got, d.verdict.Slow)
	}
	if got := d.run(600, slowDisk(0)); got != 60 {
		t.Errorf("the promotion comes %d s after the disk has recovered, want 60", got)
	}
}

func (d *disks) fenceAndRun(id int32, l load) int {
	d.fence(id)
	return d.run(600, l)
}

func TestOutliersPromote(t *testing.T) {
	d := newDisks(t, 3)
	recovered := slowDisk(0)
	for _, hold := range []int{60, 120, 240} {
		d.run(15, slowDisk(3))
		if d.run(1000, slowDisk(3)) != 0 || !d.image.Demoted(3) {
			t.Fatal("the slow broker does not stay demoted")
		}
		if got := d.run(1000, recovered); got != hold {
			t.Fatalf("the broker is promoted after %d s, want %d", got, hold)
		}
	}
	d.run(2000, recovered)
	d.run(15, slowDisk(3))
	if got := d.run(1000, func(int32, int) (int, int) { return 0, 0 }); got != 60 {
		t.Errorf("long after its last relapse, an idle broker is promoted after %d s, want 60", got)
	}

	d.do(d.image.SetDemotion(3, meta.ManualDemotion), nil)
	if d.run(1000, recovered) != 0 {
		t.Error("the controller ends an operator's demotion")
	}
}

func TestOutliersDemoteOneBroker(t *testing.T) {
	d := newDisks(t, 5)
	d.run(15, slowDisk(3))
	two := func(b int32, s int) (int, int) {
		if b == 4 {
			return 400, 10
		}
		return slowDisk(3)(b, s)
	}
	if d.run(100, two) != 0 || d.verdict.Slow.Broker != 4 || d.verdict.Obstacle != "another broker is demoted" {
		t.Fatalf("brokers %v are demoted, with the verdict %+v", d.image.DemotedBrokers(), d.verdict)
	}
	if d.fenceAndRun(3, two) != 1 || d.image.Demoted(3) || !d.image.Demoted(4) {
		t.Errorf("after the first has failed, brokers %v are demoted, want 4", d.image.DemotedBrokers())
	}
}

// While the autopilot is off, it ends its demotions and only reports.
func TestOutliersOff(t *testing.T) {
	d := newDisks(t, 3)
	d.run(15, slowDisk(3))
	d.mode = AutopilotOff
	if d.run(1, slowDisk(3)) != 1 || d.run(100, slowDisk(3)) != 0 || d.image.Demoted(3) {
		t.Fatalf("brokers %v are demoted", d.image.DemotedBrokers())
	}
	if v := d.verdict; v.Slow == nil || v.Slow.Broker != 3 || !strings.Contains(v.Obstacle, "off") {
		t.Errorf("the verdict is %+v, want a report of broker 3", v)
	}
}
