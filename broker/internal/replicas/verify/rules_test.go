package verify

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

func ids(all ...int32) []int32 { return all }

func inSync(brokers ...int32) meta.Replicas {
	return meta.Replicas{Brokers: brokers, ISR: brokers, Leader: brokers[0], Epoch: 4}
}

// V3 and V5
func TestMajorityAndRemoval(t *testing.T) {
	moving := inSync(1, 2, 3, 4, 5)
	moving.Adding = ids(4, 5)
	for name, x := range map[string]struct {
		r                 Result
		at                meta.Replicas
		majority, staying []int32
		verified          bool
	}{
		"two of three":               {Result{Groups: [][]int32{{1}, {2, 3}}}, inSync(1, 2, 3), ids(2, 3), ids(3), true},
		"the minority would stay":    {Result{Groups: [][]int32{{1}, {2, 3}}}, inSync(1, 2, 3), ids(2, 3), ids(1, 2), false},
		"one of two":                 {Result{Groups: [][]int32{{1}, {2}}}, inSync(1, 2), nil, ids(1), false},
		"two of four":                {Result{Groups: [][]int32{{1, 2}, {3}}}, inSync(1, 2, 3, 4), nil, ids(1), false},
		"copies of a wrong leader":   {Result{Groups: [][]int32{{1, 4, 5}, {2, 3}}}, moving, ids(2, 3), ids(4, 5), false},
		"a corrupt one would stay":   {Result{Groups: [][]int32{{1, 2}}, Corrupt: ids(3)}, inSync(1, 2, 3), ids(1, 2), ids(3), false},
		"a corrupt one would leave":  {Result{Groups: [][]int32{{1, 2}}, Corrupt: ids(3)}, inSync(1, 2, 3), ids(1, 2), ids(1), true},
		"an unverified one may stay": {Result{Failed: map[int32]string{1: "down"}}, inSync(1, 2), nil, ids(1), false},
	} {
		if got := x.r.Majority(x.at); !slices.Equal(got, x.majority) || x.r.AllowsRemoval(x.at, x.staying) != x.verified {
			t.Errorf("%s: the majority is %v, want %v; want AllowsRemoval %v", name, got, x.majority, x.verified)
		}
	}
}

// V7, for broker 2
func TestConfirmation(t *testing.T) {
	moving := inSync(1, 2, 3, 4)
	moving.Adding = ids(4)
	for name, x := range map[string]struct {
		groups [][]int32
		at     meta.Replicas
		want   bool
	}{
		"all of three":            {[][]int32{{1, 2, 3}}, inSync(1, 2, 3), true},
		"only its source":         {[][]int32{{1, 2}}, inSync(1, 2, 3), false},
		"its source and a copy":   {[][]int32{{1, 2, 4}}, moving, false},
		"both of two":             {[][]int32{{1, 2}}, inSync(1, 2), true},
		"it is the only replica":  {[][]int32{{2}}, inSync(2), false},
		"it was not compared":     {[][]int32{{1, 3}}, inSync(1, 2, 3), false},
		"one of five is down":     {[][]int32{{1, 2, 3, 4}}, inSync(1, 2, 3, 4, 5), true},
		"another replica differs": {[][]int32{{1, 2, 3, 4}, {5}}, inSync(1, 2, 3, 4, 5), false},
	} {
		if got := (Result{Groups: x.groups}).Confirms(x.at, 2, false); got != x.want {
			t.Errorf("%s: confirmed is %t", name, got)
		}
	}
}

// V4
func TestRemedy(t *testing.T) {
	for name, x := range map[string]struct {
		node   int32
		change func(d *rpc.Difference, at *meta.Replicas)
		minISR int
		want   Remedy
	}{
		"an outvoted follower":     {3, func(*rpc.Difference, *meta.Replicas) {}, 2, Replace},
		"the majority":             {2, func(*rpc.Difference, *meta.Replicas) {}, 2, keep},
		"no majority":              {3, func(d *rpc.Difference, _ *meta.Replicas) { d.Majority = nil }, 1, keep},
		"at min ISR":               {3, func(*rpc.Difference, *meta.Replicas) {}, 3, Hold},
		"the majority has shrunk":  {3, func(_ *rpc.Difference, at *meta.Replicas) { at.ISR = ids(1, 3) }, 1, keep},
		"it was replaced already":  {3, func(_ *rpc.Difference, at *meta.Replicas) { at.Epoch++ }, 2, keep},
		"an outvoted leader":       {3, func(d *rpc.Difference, at *meta.Replicas) { d.Leader, at.Leader = 3, 3 }, 3, Transfer},
		"it has handed over":       {3, func(d *rpc.Difference, at *meta.Replicas) { d.Leader, at.Epoch = 3, 5 }, 2, Replace},
		"and was replaced already": {3, func(d *rpc.Difference, at *meta.Replicas) { d.Leader, at.Epoch = 3, 6 }, 2, keep},
		"another outvoted one leads": {3, func(d *rpc.Difference, at *meta.Replicas) {
			*at, d.Leader, d.Majority = inSync(4, 1, 2, 3, 5), 4, ids(1, 2, 5)
		}, 2, keep},
	} {
		d, at := rpc.Difference{Epoch: 4, Leader: 1, Majority: ids(1, 2)}, inSync(1, 2, 3)
		x.change(&d, &at)
		if got := remedyFor(x.node, d, at, x.minISR); got != x.want {
			t.Errorf("%s: remedy %d, want %d", name, got, x.want)
		}
	}
}

var (
	start  = time.Unix(1_900_000_000, 0)
	agreed = Result{Groups: [][]int32{{1, 2, 3}}, End: 100}
)

func TestBackgroundSchedule(t *testing.T) {
	x := &task{interval: 24 * time.Hour}
	x.update(start, inSync(1, 2, 3), members{1: 1, 2: 1, 3: 1}, false)
	now := start.Add(quietPeriod)
	if x.claim(now.Add(-time.Second), false) != nil || x.claim(now, true) != nil || x.claim(now, false) == nil {
		t.Fatal("the first comparison is not due when the members have settled")
	}
	x.finish(now, agreed, false)
	if now = now.Add(x.interval); x.claim(now.Add(-time.Second), false) != nil || x.claim(now, false).next != 100 {
		t.Fatal("the next one does not continue a plain log after the interval")
	}
	interrupted := x.run
	x.update(now, inSync(1, 2, 3), members{1: 1, 2: 1, 3: 2}, false)
	if _, open := <-interrupted.abandoned; open || x.claim(now.Add(quietPeriod), false).next != 0 {
		t.Fatal("the restart of a broker does not start the comparison over")
	}
	x.update(now, inSync(1, 2), members{1: 1}, true)
	if x.claim(now.Add(x.interval), false) != nil {
		t.Error("one replica is compared with itself")
	}
}

func TestAwaitedSchedule(t *testing.T) {
	x, at, m := &task{}, inSync(1, 2, 3), members{1: 1, 2: 1, 3: 1}
	x.update(start, at, m, false)
	if x.claim(start.Add(1000*time.Hour), false) != nil {
		t.Fatal("the background is not off")
	}
	x.request(start, start)
	if x.claim(start, true) == nil || x.claim(start.Add(requestLifetime), false) != nil || x.run != nil {
		t.Fatal("a comparison does not end with the client's interest")
	}
	x.request(start, start)
	x.claim(start, true)
	x.finish(start, agreed, false)

	now := start.Add(time.Second)
	at.Removing = ids(1)
	x.update(now, at, m, false)
	if x.verified() || x.claim(now, true).next != 0 {
		t.Fatal("a reassignment relies on an earlier comparison")
	}
	x.finish(now, Result{Groups: [][]int32{{1, 2}}, Corrupt: ids(3)}, false)
	if x.verified() || x.claim(now, true) != nil || x.claim(now.Add(minBackoff), true) == nil {
		t.Fatal("a corrupt replica is not compared again after a backoff")
	}
	x.finish(now, agreed, false)
	if !x.verified() {
		t.Fatal("the reassignment is not verified")
	}
	x.update(now, at, members{1: 1, 2: 1, 3: 2}, false)
	if x.verified() {
		t.Error("it stays verified although a broker has restarted")
	}
}

func TestDifferenceOutlastsOneSide(t *testing.T) {
	for name, x := range map[string]struct {
		groups  [][]int32
		differs bool
	}{"outvoted": {[][]int32{{1, 2}, {3}}, false}, "no majority": {[][]int32{{1}, {3}}, true}} {
		all := slices.Concat(x.groups...)
		task, at, m := new(task), inSync(all...), members{}
		for _, id := range all {
			m[id] = 1
		}
		at.Removing = ids(3)
		task.update(start, at, m, false)
		task.claim(start, true)
		task.finish(start, Result{Groups: x.groups}, false)
		at.ISR, m = x.groups[0], maps.Clone(m)
		delete(m, 3)
		task.update(start, at, m, false)
		task.claim(start, true)
		task.finish(start, Result{Groups: x.groups[:1]}, false)
		if task.differs != x.differs || task.verified() == x.differs {
			t.Errorf("%s: differs %v, verified %v", name, task.differs, task.verified())
		}
	}
}
