package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// withLanes makes the follower's fetcher the in-sync lane, and returns the other. Neither runs its loop.
func (f *follower) withLanes() (catchUp *fetcher) {
	catchUp = newFetcher(f.manager, 2)
	f.manager.fetchers[route{2, InSync}], f.manager.fetchers[route{2, CatchUp}] = f.fetcher, catchUp
	return catchUp
}

// setISR gives partition 0 a new role.
func (f *follower) setISR(isr ...int32) {
	f.role.ISR = isr
	f.role.PartitionEpoch++
	f.partitions[0].SetRole(f.role)
}

// A replica changes lanes as it leaves and joins the ISR, and the other partition stays.
func TestLaneFollowsISR(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t, disk.NewMem())
		catchUp := f.withLanes()
		f.manager.changeLane(f.partitions[0]) // awaits its role, as Start does
		f.manager.wg.Go(f.manager.followRoles)
		defer f.manager.Close()
		want := func(inSync, catchingUp int) {
			t.Helper()
			synctest.Wait()
			if f.fetcher.core.Len() != inSync || catchUp.core.Len() != catchingUp {
				t.Fatalf("the lanes have %d and %d replicas, want %d and %d", f.fetcher.core.Len(), catchUp.core.Len(), inSync, catchingUp)
			}
		}
		f.fetcher.request()
		f.setISR(2)
		want(1, 1)

		f.setISR(2, 1)
		want(1, 1) // the first fetch is still outstanding
		f.fetcher.request()
		f.deliver()
		f.deliver()
		time.Sleep(laneRetryDelay)
		want(2, 0)

		f.manager.Stop(f.partitions[0], nil)
		f.setISR(2)
		want(1, 0)
	})
}

// TestLateDivergenceOfOtherLane checks F8: a response that was delayed in one lane must not truncate what the replica
// has since received in the other.
func TestLateDivergenceOfOtherLane(t *testing.T) {
	t.Parallel()
	f := newFollower(t, disk.NewMem())
	inSync, catchUp, p := f.fetcher, f.withLanes(), f.partitions[0]
	inSync.request()
	f.setISR(2)
	if !f.manager.changeLane(p) {
		t.Fatal("the replica stays in the in-sync lane")
	}
	if r := inSync.request(); len(r.ForgottenTopics) != 1 {
		t.Fatalf("the next fetch forgets %v, want the replica", r.ForgottenTopics)
	}
	f.fetcher = catchUp
	f.apply(covering(0, 1, batchAt(0, 5))) // begins the initial sync
	f.apply(covering(0, 1, batchAt(0, 5)))
	f.fetcher = inSync
	f.setISR(2, 1)

	late, deferring := response(0, 5, -1), response(7, 5, -1)
	late.Tags.DivergingEpoch, deferring.Tags.Producers = &wire.EpochEndOffset{Epoch: 4}, "state"
	for _, r := range []wire.FetchResponsePartition{late, deferring, late} {
		if f.manager.changeLane(p) {
			t.Fatal("the replica returns to a lane that may still have a response for it")
		}
		f.apply(r)
	}
	if !f.manager.changeLane(p) || p.Log().EndOffset() != 1 || inSync.core.Len() != 2 {
		t.Errorf("the log ends at %d and the lane has %d replicas, want 1 and 2", p.Log().EndOffset(), inSync.core.Len())
	}
}

// A replica with a full disk leaves the ISR. Its probe in the other lane must not bring it back.
func TestLaneChangeKeepsFullDisk(t *testing.T) {
	t.Parallel()
	f := newFollower(t, disk.NewMem())
	catchUp, p := f.withLanes(), f.partitions[0]
	f.fetcher.core.replicas[f.manager.assignmentOf(p).at].full = true
	f.setISR(2)
	f.manager.changeLane(p)
	if got := catchUp.request().Topics[0].Partitions[0].PartitionMaxBytes; got >= 0 {
		t.Errorf("the probe asks for %d bytes, want a report of the full disk", got)
	}
}

// A replica is behind until the leader has responded, and it has all that the leader had committed.
func TestBehind(t *testing.T) {
	t.Parallel()
	f := newFollower(t, disk.NewMem())
	want := func(n int) {
		t.Helper()
		if got := f.fetcher.core.Behind(); got != n {
			t.Fatalf("%d replicas are behind, want %d", got, n)
		}
	}
	f.fetcher.request()
	want(2)
	f.apply(response(0, 5, 2, batchAt(0, 5)))
	want(1)
	f.fetcher.request()
	f.apply(response(0, 5, 2, batchAt(1, 5)))
	want(0)

	// The leader refuses an empty partition that it does not know yet, and has nothing to say about it afterwards.
	unknown := response(1, 5, -1)
	unknown.ErrorCode = wire.CodeUnknownTopicID
	f.fetcher.request()
	f.apply(unknown)
	want(1)
	f.fetcher.core.Poll(time.Now().Add(time.Hour), f.fetcher.core.brokerEpoch)
	f.fetcher.request()
	want(1)
	f.apply()
	want(0)
}
