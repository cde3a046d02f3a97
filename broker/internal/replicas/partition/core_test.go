package partition

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"pgregory.net/rapid"
)

var noon = time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)

func fetched(epoch batch.Epoch, broker int32, brokerEpoch int64, end batch.Offset, eligible EligibleFunc, now time.Time) Fetched {
	return Fetched{Epoch: epoch, Broker: broker, BrokerEpoch: brokerEpoch, End: end, Eligible: eligible, Now: now}
}

func eligible(int32, int64) bool   { return true }
func ineligible(int32, int64) bool { return false }

// lead makes the core a standalone leader.
func lead(epoch batch.Epoch, end batch.Offset) RoleChanged {
	return RoleChanged{Role: Standalone(epoch), End: end, Flushed: end}
}

func TestCoreStandalone(t *testing.T) {
	none := Effects{Committed: batch.NoOffset, LocalAck: batch.NoOffset, Flushed: batch.NoOffset}
	at := func(committed, local, flushed batch.Offset) Effects {
		return Effects{Committed: committed, LocalAck: local, Flushed: flushed}
	}
	cases := []struct {
		name   string
		events []Event
		want   Effects // of the last event
		high   batch.Offset
	}{
		{"records on disk at start are committed", []Event{lead(0, 7)}, at(7, 7, -1), 7},
		{"an empty log commits nothing", []Event{lead(0, 0)}, none, 0},
		{"an append alone commits nothing", []Event{lead(0, 7), Appended{9}}, none, 7},
		{"a flush commits", []Event{lead(0, 7), Appended{9}, Flushed{8}}, at(8, 8, 8), 8},
		{"a flush may overtake the append", []Event{lead(0, 0), Flushed{3}, Appended{3}}, none, 3},
		{"the same flush twice commits nothing new", []Event{lead(0, 0), Flushed{3}, Flushed{3}}, at(-1, -1, 3), 3},
		{"without a role nothing is committed", []Event{Flushed{3}}, at(-1, 3, 3), 0},
		{"a disk failure fails all waiters", []Event{lead(0, 0), Appended{3}, Failed{}},
			Effects{Committed: -1, LocalAck: -1, Flushed: -1, Fail: true}, 0},
		{"a second failure has no effect", []Event{lead(0, 0), Failed{}, Failed{}}, none, 0},
		{"a flush after a failure commits nothing", []Event{lead(0, 0), Appended{3}, Failed{}, Flushed{3}}, none, 0},
		{"an old role changes nothing", []Event{lead(1, 5), lead(0, 9)}, none, 5},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var core Core
			var got Effects
			for _, e := range c.events {
				got = core.Step(e)
			}
			if !reflect.DeepEqual(got, c.want) || core.HighWatermark() != c.high {
				t.Errorf("effects %+v, high %d; want %+v, %d", got, core.HighWatermark(), c.want, c.high)
			}
		})
	}
}

func TestCorePanicsOnBugs(t *testing.T) {
	for name, events := range map[string][]Event{
		"flushed end moves backwards": {lead(0, 5), Flushed{4}},
		"unknown event":               {nil},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("no panic")
				}
			}()
			var core Core
			for _, e := range events {
				core.Step(e)
			}
		})
	}
}

// leaderOfThree returns broker 1's role as the leader of three replicas.
func leaderOfThree(epoch batch.Epoch, version int32, isr ...int32) Role {
	return Role{Self: 1, Leader: 1, Epoch: epoch, PartitionEpoch: version, Replicas: []int32{1, 2, 3}, ISR: isr, MinISR: 2}
}

// TestCoreReplication covers the rules for the high watermark and for ISR changes.
func TestCoreReplication(t *testing.T) {
	after := func(s int) time.Time { return noon.Add(time.Duration(s) * time.Second) }
	begin := RoleChanged{Role: leaderOfThree(5, 0, 1, 2, 3), End: 10, Flushed: 10, Now: noon}
	at := func(broker int32, end batch.Offset, s int) Fetched {
		return fetched(5, broker, 0, end, eligible, after(s))
	}
	keeps := at(3, 10, 1)
	keeps.HasDeleted = true
	full := func(broker int32, end batch.Offset, s int) Fetched {
		e := at(broker, end, s)
		e.Full = true
		return e
	}
	more := Flushed{20} // beyond the full follower's log
	cases := []struct {
		name    string
		events  []Event
		ask     []int32 // proposed by the last event
		high    batch.Offset
		settled bool
	}{
		{"a new leader does not know the high watermark", []Event{begin}, nil, 0, false},
		{"a commit needs the whole ISR", []Event{begin, at(2, 10, 0)}, nil, 0, false},
		{"the slowest ISR member sets the high watermark", []Event{begin, at(2, 10, 0), at(3, 7, 0)}, nil, 7, false},
		{"settled once the inherited log is committed", []Event{begin, at(2, 10, 0), at(3, 10, 0)}, nil, 10, true},
		{"a commit needs the leader's flush", []Event{begin, at(2, 10, 0), at(3, 10, 0), Appended{20}, at(2, 20, 0),
			at(3, 20, 0)}, nil, 10, true},
		{"below min ISR nothing more is committed",
			[]Event{begin, at(2, 10, 0), at(3, 10, 0), RoleChanged{Role: leaderOfThree(5, 1, 1), Now: noon}, Flushed{20}}, nil, 10, true},
		{"a lagging follower leaves the ISR",
			[]Event{begin, at(2, 10, 0), at(3, 7, 0), at(2, 10, 20), Tick{after(31), eligible}}, []int32{1, 2}, 7, false},
		{"a caught-up follower stays while the partition is idle",
			[]Event{begin, at(2, 10, 0), at(3, 10, 0), Tick{after(1000), eligible}}, nil, 10, true},
		{"a new leader gives followers the full lag time", []Event{begin, Tick{after(29), eligible}}, nil, 0, false},
		{"a full follower leaves at once", []Event{begin, at(2, 10, 0), at(3, 10, 0), more, at(2, 20, 0),
			full(3, 10, 0)}, []int32{1, 2}, 10, true},
		{"a full follower outside the ISR does not hold back commits",
			[]Event{begin, at(2, 10, 0), at(3, 10, 0), more, at(2, 20, 0), full(3, 10, 0),
				RoleChanged{Role: leaderOfThree(5, 1, 1, 2), Now: noon}, full(3, 10, 1)}, nil, 20, true},
		{"a full follower does not join",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				full(3, 10, 1), Tick{after(2), eligible}}, nil, 10, true},
		{"a full follower stays if min ISR needs it",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0), more,
				full(2, 10, 0)}, nil, 10, true},
		{"one of two full followers stays", []Event{begin, at(2, 10, 0), at(3, 10, 0), more, full(2, 10, 0),
			full(3, 10, 0), RoleChanged{Role: leaderOfThree(5, 1, 1, 3), Now: noon}, full(3, 10, 1)}, nil, 10, true},
		{"a follower counts until the controller has removed it",
			[]Event{begin, at(2, 10, 0), at(3, 7, 0), at(2, 10, 20), Tick{after(31), eligible}, Flushed{20}, at(2, 20, 32)}, nil, 7, false},
		{"a caught-up follower joins",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				at(3, 10, 1)}, []int32{1, 2, 3}, 10, true},
		{"a follower below the leader's epoch start offset does not join",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 5, 0), at(3, 6, 1)}, nil, 5, false},
		{"a fenced follower does not join",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				fetched(5, 3, 0, 10, ineligible, after(1))}, nil, 10, true},
		{"a follower with deleted records does not join",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0), keeps}, nil, 10, true},
		{"a follower joins once it is unfenced",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				fetched(5, 3, 0, 10, ineligible, after(1)), Tick{after(2), eligible}}, []int32{1, 2, 3}, 10, true},
		{"a fetch with an older broker epoch is ignored",
			[]Event{begin, at(2, 10, 0), fetched(5, 3, 2, 5, eligible, after(1)), fetched(5, 3, 1, 10, eligible, after(2))}, nil, 5, false},
		{"a reordered fetch is ignored",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				fetched(5, 3, 0, 10, ineligible, after(1)), fetched(5, 3, 0, 5, ineligible, after(1)),
				Tick{after(2), eligible}}, []int32{1, 2, 3}, 10, true},
		{"a fetch from an older leader epoch is ignored",
			[]Event{begin, at(2, 10, 0), RoleChanged{Role: leaderOfThree(6, 1, 1, 2), End: 10, Flushed: 10, Now: noon},
				at(3, 10, 1)}, nil, 0, false},
		{"one proposal at a time", []Event{RoleChanged{Role: leaderOfThree(5, 0, 1), End: 10, Flushed: 10, Now: noon},
			at(2, 10, 0), at(3, 10, 1)}, nil, 0, false},
		{"a follower counts as soon as it is proposed",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				at(3, 10, 1), Flushed{20}, at(2, 20, 1)}, nil, 10, true},
		{"a follower still counts after a failed proposal",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				at(3, 10, 1), Flushed{20}, at(2, 20, 1), ProposalFailed{}}, []int32{1, 2}, 10, true},
		{"a follower stops counting at the next partition epoch",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				at(3, 10, 1), Flushed{20}, at(2, 20, 1), ProposalFailed{},
				RoleChanged{Role: leaderOfThree(5, 1, 1, 2), Now: after(4)}, Tick{after(4), eligible}}, nil, 20, true},
		{"a proposal without a response is retried",
			[]Event{RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon}, at(2, 10, 0),
				at(3, 10, 1), Tick{after(5), eligible}}, []int32{1, 2, 3}, 10, true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			core := Core{Lag: 30 * time.Second}
			var fx Effects
			for _, e := range c.events {
				fx = core.Step(e)
			}
			if !slices.Equal(fx.ProposeISR, c.ask) || core.HighWatermark() != c.high || core.Settled() != c.settled {
				t.Errorf("proposed ISR %v, high watermark %d, settled %t; want %v, %d, %t", fx.ProposeISR,
					core.HighWatermark(), core.Settled(), c.ask, c.high, c.settled)
			}
		})
	}
}

// TestCoreFollower checks that a follower's high watermark is the leader's, limited to its own flushed end, and that
// appends from its earlier leadership are never acknowledged.
func TestCoreFollower(t *testing.T) {
	core := Core{Lag: time.Minute}
	core.Step(RoleChanged{Role: leaderOfThree(5, 0, 1), End: 10, Flushed: 10, Now: noon})
	other := leaderOfThree(6, 1, 1, 2)
	other.Leader = 2
	if fx := core.Step(RoleChanged{Role: other, End: 10, Flushed: 10, Now: noon}); !fx.Resign {
		t.Errorf("%+v", fx)
	}
	core.Step(LeaderCommitted{High: 20})
	if core.HighWatermark() != 10 {
		t.Errorf("high watermark %d is above the flushed end", core.HighWatermark())
	}
	other.PartitionEpoch++ // the ISR changes, and the leader does not resend its high watermark
	core.Step(RoleChanged{Role: other, End: 10, Flushed: 10, Now: noon})
	if fx := core.Step(Flushed{15}); fx.Committed != 15 {
		t.Errorf("%+v", fx)
	}
	if ready, lost := core.AckStatus(5, 12, true); ready || !lost {
		t.Error("an append from an older leader epoch was acknowledged")
	}
	core.Step(Truncated{12})
	if core.HighWatermark() != 12 || core.Settled() {
		t.Errorf("high watermark %d after truncation, settled %t", core.HighWatermark(), core.Settled())
	}
}

// TestCoreTruncationDuringISRChange delivers a role of the same leader epoch with the log end from before a truncation.
func TestCoreTruncationDuringISRChange(t *testing.T) {
	core := Core{Lag: time.Minute}
	role := leaderOfThree(6, 1, 1, 2)
	role.Leader = 2
	core.Step(RoleChanged{Role: role, End: 10, Flushed: 10, Now: noon})
	core.Step(Truncated{5})
	role.PartitionEpoch++
	core.Step(RoleChanged{Role: role, End: 10, Flushed: 10, Now: noon})
	core.Step(LeaderCommitted{High: 8})
	if high := core.HighWatermark(); high != 5 {
		t.Errorf("high watermark %d, want the flushed end 5", high)
	}
	core.Step(Flushed{6})
}

// TestCoreDeposed checks that an append that reached the log before the broker was deposed does not wait forever.
func TestCoreDeposed(t *testing.T) {
	core := Core{Lag: time.Minute}
	core.Step(RoleChanged{Role: leaderOfThree(5, 0, 1, 2), End: 10, Flushed: 10, Now: noon})
	core.Step(fetched(5, 2, 0, 10, eligible, noon))
	if fx := core.Step(Deposed{5}); !fx.Resign || core.HighWatermark() != 10 {
		t.Errorf("%+v, high watermark %d", fx, core.HighWatermark())
	}
	if ready, lost := core.AckStatus(5, 11, true); ready || !lost {
		t.Error("the append would wait forever")
	}
	core.Step(fetched(5, 2, 0, 20, eligible, noon))
	if fx := core.Step(Flushed{20}); fx.Committed != batch.NoOffset {
		t.Errorf("committed %d after being deposed", fx.Committed)
	}
	if fx := core.Step(RoleChanged{Role: leaderOfThree(6, 0, 1, 2), End: 20, Flushed: 20, Now: noon}); fx.Resign || !core.role.Leads() {
		t.Errorf("%+v, %+v", fx, core.role)
	}
}

// TestCoreTransfer checks P5: once a transfer starts, the leader acknowledges only committed records, even after it
// aborts the transfer, because the controller may decide late. The next partition epoch ends that.
func TestCoreTransfer(t *testing.T) {
	core := Core{Lag: time.Minute}
	core.Step(RoleChanged{Role: leaderOfThree(5, 7, 1, 2), End: 10, Flushed: 10, Now: noon})
	core.Step(fetched(5, 2, 0, 10, eligible, noon))
	if fx := core.Step(Flushed{11}); fx.LocalAck != 11 {
		t.Errorf("%+v", fx)
	}
	core.Step(TransferStarted{8})
	if fx := core.Step(Tick{noon, eligible}); fx.ProposeISR != nil {
		t.Errorf("proposed ISR %v, which would cancel the transfer", fx.ProposeISR)
	}
	if fx := core.Step(TransferAborted{}); !slices.Equal(fx.ProposeISR, []int32{1, 2}) {
		t.Errorf("proposed ISR %v, want the current one to confirm leadership", fx.ProposeISR)
	}
	if fx := core.Step(Flushed{20}); fx.LocalAck != batch.NoOffset {
		t.Errorf("acknowledged uncommitted records up to %d with acks=1", fx.LocalAck)
	}
	if ready, _ := core.AckStatus(5, 20, false); ready {
		t.Error("AckStatus acknowledges uncommitted records with acks=1")
	}
	if fx := core.Step(fetched(5, 2, 0, 15, eligible, noon)); fx.LocalAck != 15 || fx.Committed != 15 {
		t.Errorf("broker 2 has 15: %+v", fx)
	}
	if fx := core.Step(RoleChanged{Role: leaderOfThree(5, 8, 1, 2), End: 20, Flushed: 20, Now: noon}); fx.LocalAck != 20 {
		t.Errorf("after leadership was confirmed: %+v", fx)
	}
	core.Step(TransferStarted{math.MaxInt32})
	for _, e := range []Event{TransferAborted{}, Tick{noon, eligible}} {
		if fx := core.Step(e); fx.ProposeISR != nil {
			t.Errorf("%T: proposed ISR %v during a permanent transfer", e, fx.ProposeISR)
		}
	}
}

// TestCoreInvariants checks P1 for random event sequences on a leader of three replicas.
func TestCoreInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		core := Core{Lag: 10 * time.Second}
		now, end, flushed, version := noon, batch.Offset(0), batch.Offset(0), int32(0)
		isr := []int32{1, 2, 3}
		disk := map[int32]batch.Offset{2: 0, 3: 0}
		var asked [][]int32 // in this partition epoch; any of them may reach the controller, however late
		step := func(e Event) {
			before := core.HighWatermark()
			fx := core.Step(e)
			if fx.ProposeISR != nil {
				asked = append(asked, fx.ProposeISR)
			}
			high := core.HighWatermark()
			for _, b := range isr {
				if b == 1 && high > flushed || b != 1 && high > disk[b] {
					t.Fatalf("P1: high watermark %d after %T; the ISR is %v, disks are at %d and %v", high, e, isr, flushed, disk)
				}
			}
			if high < before || (fx.Committed != batch.NoOffset) != (high != before) {
				t.Fatalf("P1: high watermark went from %d to %d, with effects %+v", before, high, fx)
			}
		}
		step(RoleChanged{Role: leaderOfThree(1, 0, isr...), Now: now})
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				end += batch.Offset(rapid.IntRange(1, 9).Draw(t, "records"))
				step(Appended{end})
			},
			"flush": func(t *rapid.T) {
				flushed += batch.Offset(rapid.Int64Range(0, int64(end-flushed)).Draw(t, "of"))
				step(Flushed{flushed})
			},
			"fetch": func(t *rapid.T) {
				b := rapid.Int32Range(2, 3).Draw(t, "by")
				disk[b] += batch.Offset(rapid.Int64Range(0, int64(end-disk[b])).Draw(t, "more"))
				may := eligible
				if rapid.Bool().Draw(t, "unfit") {
					may = ineligible
				}
				step(fetched(1, b, 0, disk[b], may, now))
			},
			"time": func(t *rapid.T) {
				now = now.Add(time.Duration(rapid.IntRange(1, 20).Draw(t, "seconds")) * time.Second)
				step(Tick{now, eligible})
			},
			"transfer": func(t *rapid.T) {
				if rapid.Bool().Draw(t, "begins") {
					step(TransferStarted{version + 1})
				} else {
					step(TransferAborted{})
				}
			},
			"controller": func(t *rapid.T) {
				if len(asked) == 0 {
					return
				}
				if rapid.Bool().Draw(t, "agrees") {
					isr = rapid.SampledFrom(asked).Draw(t, "to")
					step(Tick{now, eligible}) // before the leader learns of the change
					asked = nil
					version++
					step(RoleChanged{Role: leaderOfThree(1, version, isr...), Now: now})
				} else {
					step(ProposalFailed{})
				}
			},
		})
	})
}

// TestCoreIgnoresFencedFollower checks that a nearly caught-up follower outside the ISR stops holding back the high
// watermark when its broker goes down.
func TestCoreIgnoresFencedFollower(t *testing.T) {
	var c Core
	c.Lag = time.Minute
	c.Step(RoleChanged{Role: leaderOfThree(1, 1, 1, 2), End: 5, Flushed: 5, Now: noon})
	c.Step(Fetched{Epoch: 1, Broker: 2, BrokerEpoch: 1, End: 5, Eligible: eligible, Now: noon})
	c.Step(Fetched{Epoch: 1, Broker: 3, BrokerEpoch: 1, End: 5, Eligible: eligible, Now: noon})
	c.Step(ProposalFailed{}) // of the proposal to add broker 3
	c.Step(RoleChanged{Role: leaderOfThree(1, 2, 1, 2), End: 5, Flushed: 5, Now: noon})
	c.Step(Flushed{9})
	c.Step(Fetched{Epoch: 1, Broker: 2, BrokerEpoch: 1, End: 9, Eligible: eligible, Now: noon})
	if high := c.HighWatermark(); high != 5 {
		t.Fatalf("the high watermark is %d, and broker 3 has 5", high)
	}
	if fx := c.Step(Tick{Now: noon, Eligible: func(b int32, _ int64) bool { return b != 3 }}); fx.Committed != 9 {
		t.Errorf("after broker 3 was fenced: %+v, want 9 committed", fx)
	}
}
