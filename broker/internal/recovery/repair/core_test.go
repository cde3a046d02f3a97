package repair

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// run drives the Core of broker 1 with one damaged replica.
type run struct {
	t       *testing.T
	core    *Core
	now     time.Time
	d       Damaged
	pending map[int32]Action // inspections
}

func newRun(t *testing.T, leader int32, isr ...int32) *run {
	return &run{t: t, core: NewCore(1, false), now: time.Unix(1000, 0), pending: map[int32]Action{},
		d: Damaged{At: meta.Replicas{Brokers: []int32{1, 2, 3}, Leader: leader, ISR: isr, Epoch: 5}, CanLeaveISR: true, HighWatermark: 100}}
}

// step lets time pass, and compares the actions.
func (r *run) step(after time.Duration, want string) {
	r.t.Helper()
	r.now = r.now.Add(after)
	var got []string
	for _, a := range r.core.Step(r.now, []Damaged{r.d}) {
		name := []string{"", "patch", "inspect", "transfer", "offline", "leave", "replace"}[a.Kind]
		if a.Kind == Inspect {
			r.pending[a.Broker] = a
		}
		if a.Verify {
			name = "verify"
		} else if a.Drain {
			name = "drain+transfer"
		}
		got = append(got, strings.TrimSuffix(fmt.Sprint(name, " ", a.Broker), " 0"))
	}
	if s := strings.Join(got, ", "); s != want {
		r.t.Fatalf("actions are %q, want %q", s, want)
	}
}

func (r *run) patchFails()               { r.core.Patched(r.now, r.d.Partition, false, true) }
func (r *run) reports(b int32, x Report) { r.core.Inspected(r.now, r.pending[b], x) }

var verified = Report{Intact: true, Verified: true, End: 100}

func TestLeaderTransfersToAnIntactReplica(t *testing.T) {
	r := newRun(t, 1, 1, 2, 3)
	r.d.CanLeaveISR = false // as at min ISR
	r.step(0, "patch")
	r.step(patchGrace-1, "")
	r.step(1, "inspect 2, inspect 3") // although the patch is still running
	r.reports(2, Report{})
	r.step(0, "")
	r.reports(3, Report{Intact: true})
	r.step(0, "drain+transfer 3")
	r.step(0, "")
}

func TestLeaderStaysIfAllAreCorrupt(t *testing.T) {
	r := newRun(t, 1, 1, 2)
	r.step(0, "patch")
	for range 3 {
		r.patchFails()
		r.step(0, "inspect 2")
		r.reports(2, Report{})
		r.step(0, "")
		r.now = r.now.Add(maxBackoff)
		r.core.replicas[r.d.Partition].patch.running = true
	}
}

// The followers can never catch up with records that only the leader has, and cannot read.
func TestUncommittedCorruptionIsNotDrained(t *testing.T) {
	r := newRun(t, 1, 1, 2)
	r.d.Uncommitted = true
	r.step(0, "patch")
	r.patchFails()
	r.step(0, "inspect 2")
	r.reports(2, Report{Intact: true})
	r.step(0, "transfer 2")
}

func TestFollowerIsReplacedAfterTheLeaderHasVerified(t *testing.T) {
	r := newRun(t, 2, 1, 2, 3)
	r.step(0, "patch")
	r.step(time.Hour, "")
	r.patchFails()
	r.step(0, "verify 2")
	r.reports(2, verified)
	r.step(0, "patch")
	r.patchFails()
	r.step(0, "replace 2")
}

func TestFollowerIsKeptWithoutEvidence(t *testing.T) {
	for name, spoil := range map[string]func(r *run){
		"no response":      func(r *run) { r.reports(2, Report{}) },
		"a corrupt leader": func(r *run) { r.reports(2, Report{Verified: true, End: 100}) },
		"an older release": func(r *run) { r.reports(2, Report{Intact: true}) },
		"a shorter leader": func(r *run) { r.reports(2, Report{Intact: true, Verified: true, End: 99}) },
		"no spare replica": func(r *run) { r.reports(2, verified); r.d.CanLeaveISR = false },
		"another epoch":    func(r *run) { r.reports(2, verified); r.d.At.Epoch++ },
		"an old epoch's report": func(r *run) {
			old := r.pending[2]
			r.d.At.Epoch++
			r.step(0, "verify 2")
			r.core.Inspected(r.now, old, verified)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, 2, 2, 3)
			r.d.Offline = true
			r.step(0, "verify 2")
			spoil(r)
			for range 5 {
				for _, a := range r.core.Step(r.now, []Damaged{r.d}) {
					if a.Kind == Replace {
						t.Fatal("the replica is replaced")
					}
				}
				r.now = r.now.Add(maxBackoff)
			}
		})
	}
}

func TestOfflineReplica(t *testing.T) {
	r := newRun(t, 1, 1, 2, 3)
	r.d.Offline = true
	r.step(0, "offline")
	r.d.At.Leader, r.d.At.Epoch = 2, 6
	r.step(minBackoff, "leave")
	r.d.At.ISR, r.d.At.Epoch = []int32{2, 3}, 7
	r.step(minBackoff, "verify 2")
	r.reports(2, verified)
	r.step(0, "replace 2")
}

func TestStandaloneBrokerOnlyPatches(t *testing.T) {
	r := newRun(t, 0)
	r.core = NewCore(1, true)
	r.step(0, "patch")
	r.patchFails()
	r.step(minBackoff-1, "")
	r.step(1, "patch")
	r.core.Patched(r.now, r.d.Partition, true, false)
	if len(r.core.replicas) > 0 {
		t.Error("a repaired replica is remembered")
	}
}

func TestLackOfRoomIsReportedOnce(t *testing.T) {
	r := newRun(t, 2, 1, 2, 3)
	for _, want := range []bool{true, false} {
		r.d.At.Epoch++
		r.core.Step(r.now, []Damaged{r.d})
		if got := r.core.LacksRoom(r.d.Partition); got != want {
			t.Errorf("in epoch %d, LacksRoom returns %t", r.d.At.Epoch, got)
		}
	}
}
