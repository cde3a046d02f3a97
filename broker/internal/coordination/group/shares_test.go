package group

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
)

var (
	jobsKey   = state.Key{Group: "q", Topic: consumer.ID{1}}
	joinJobs  = share.Heartbeat{Member: "m", Topics: []string{"jobs"}}
	leaveJobs = share.Heartbeat{Member: "m", Epoch: consumer.LeaveEpoch}
)

// withJobs returns Limits with the topic jobs, and the image for a test to replace.
func withJobs(partitions int32) (Limits, *atomic.Pointer[consumer.Image]) {
	image := new(atomic.Pointer[consumer.Image])
	image.Store(consumer.NewImage(1, map[string]consumer.Topic{"jobs": {ID: jobsKey.Topic, Partitions: partitions}}))
	return Limits{Topics: image.Load}, image
}

func succeeds[T any](t *testing.T, r *Reply[Result[T]]) T {
	t.Helper()
	a := wait(t, r)
	if a.Err != nil {
		t.Fatal(a.Err)
	}
	return a.Value
}

// No result precedes its record, and a duplicate does not succeed on the strength of a write that failed.
func TestShareResultsAreDurable(t *testing.T) {
	l, _ := withJobs(1)
	log := new(memLog)
	c := startOn(t, l, log)
	defer c.Close()
	succeeds(t, c.Shares.Heartbeat("q", joinJobs))
	log.setManual(true)
	opening := c.Shares.Open(state.Open{Key: jobsKey, Start: 3})
	if opening.Ready() {
		t.Error("Open returned before its record was durable")
	}
	log.flush(nil)
	save := []state.Save{{Key: jobsKey, Token: succeeds(t, opening).Token, Sequence: 1, State: state.State{Start: 5}}}
	for _, failure := range []error{partition.ErrNotLeader, partition.ErrNotLeader, nil} {
		saving := c.Shares.Save("q", save)
		if saving.Ready() {
			t.Error("Save returned before its record was durable")
		}
		log.flush(failure)
		if err := wait(t, saving).Err; errors.Is(err, ErrNotAvailable) != (failure != nil) {
			t.Errorf("after the write returned %v: %v", failure, err)
		}
	}
	log.setManual(false)
	log.failAppends(engine.ErrFull)
	save[0].Sequence, save[0].Start = 2, 6
	if err := wait(t, c.Shares.Save("q", save)).Err; !errors.Is(err, ErrNotAvailable) {
		t.Errorf("on a full disk: %v", err)
	}
	log.failAppends(nil)
	succeeds(t, c.Shares.Save("q", save))
	next := startOn(t, l, log)
	defer next.Close()
	if got := succeeds(t, next.Shares.Open(state.Open{Key: jobsKey})); got.Start != 6 {
		t.Errorf("the next coordinator has %+v", got)
	}
}

func TestShareGroupsDoNotConvert(t *testing.T) {
	l, _ := withJobs(1)
	c := startOn(t, l, new(memLog))
	defer c.Close()
	is := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	succeeds(t, c.Shares.Heartbeat("q", joinJobs))
	is("Delete", c.Admin.Delete("q", partition.NewFuture()), ErrNotEmpty)
	is("ResetOffsets", wait(t, c.Shares.ResetOffsets("q", nil)).Err, ErrNotEmpty)
	is("DeleteOffsets", wait(t, c.Shares.DeleteOffsets("q", nil)).Err, ErrNotEmpty)
	succeeds(t, c.Shares.Heartbeat("q", leaveJobs))
	joinConsumer := consumer.Heartbeat{Member: "m", Topics: []string{"jobs"}, HasTopics: true}
	is("Join", wait(t, c.Join("q", "c", anyJoin(""))).Err, ErrInconsistentProtocol)
	is("Sync", wait(t, c.Sync("q", Sync{})).Err, ErrUnknownMember)
	is("Heartbeat", c.Heartbeat("q", Identity{Member: "m"}, 1), ErrUnknownMember)
	is("Leave", c.Leave("q", []Identity{{Member: "m"}})[0], ErrUnknownMember)
	is("ConsumerHeartbeat", wait(t, c.ConsumerHeartbeat("q", joinConsumer)).Err, ErrNotFound)
	offsets := []Committed{at("jobs", 0, 1)}
	is("Commit", c.Commit("q", Identity{}, NoGeneration, offsets, partition.NewFuture()), ErrNotFound)
	_, err := c.Admin.OffsetDelete("q", nil, partition.NewFuture())
	is("OffsetDelete", err, ErrNotFound)
	_, err = c.Admin.Describe("q")
	is("Describe", err, ErrNotFound)

	is("Commit", c.Commit("simple", Identity{}, NoGeneration, offsets, partition.NewFuture()), nil)
	is("ConsumerHeartbeat", wait(t, c.ConsumerHeartbeat("consumer", joinConsumer)).Err, nil)
	is("Join", wait(t, c.Join("joining", "c", anyJoin(""))).Err, ErrMemberIDRequired)
	for _, id := range []string{"simple", "consumer", "joining"} {
		is("Shares.Heartbeat to "+id, wait(t, c.Shares.Heartbeat(id, joinJobs)).Err, ErrNotFound)
		is("ResetOffsets of "+id, wait(t, c.Shares.ResetOffsets(id, nil)).Err, ErrNotFound)
	}
	if got, _ := c.Admin.List(nil, []string{"Share"}); fmt.Sprint(got) != "[{q share Empty share}]" {
		t.Errorf("listed %v", got)
	}
	is("Delete", c.Admin.Delete("q", partition.NewFuture()), nil)
	is("ConsumerHeartbeat after the deletion", wait(t, c.ConsumerHeartbeat("q", joinConsumer)).Err, nil)
}

// Members expire, but an idle group keeps its position until the topic is deleted.
func TestShareGroupExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, image := withJobs(2)
		var lines strings.Builder
		l.Log, l.Retention = NewRebalanceLog(slog.New(slog.NewTextHandler(&lines, nil))), constant(time.Minute)
		log := new(memLog)
		c := startOn(t, l, log)
		succeeds(t, c.Shares.Heartbeat("q", joinJobs))
		c.Close()
		c = startOn(t, l, log)
		defer func() { c.Close() }()
		has := func(members, offsets int) {
			t.Helper()
			synctest.Wait()
			d, err := c.Shares.Describe("q")
			if all, _ := c.Shares.Offsets("q"); err != nil || len(d.Members) != members || len(all) != offsets {
				t.Fatalf("%+v with offsets %v: %v", d.Description, all, err)
			}
		}
		has(1, 2)
		time.Sleep(time.Hour)
		has(0, 2)
		for _, want := range []string{"joined", "sent no heartbeat"} {
			if !strings.Contains(lines.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, &lines)
			}
		}
		image.Store(image.Load().Without(2, "jobs"))
		c.TopicsDeleted("jobs")
		has(0, 0)
		time.Sleep(time.Hour)
		c.Close()
		c = startOn(t, l, log)
		if _, err := c.Shares.Describe("q"); !errors.Is(err, ErrNotFound) {
			t.Errorf("a group without members and state remains: %v", err)
		}
	})
}

// The records of many partitions continue in further batches, also when they are deleted.
func TestShareGroupBatches(t *testing.T) {
	const partitions = 100
	l, _ := withJobs(partitions)
	id, log := strings.Repeat("q", 20_000), new(memLog)
	c := startOn(t, l, log)
	succeeds(t, c.Shares.Heartbeat(id, joinJobs))
	succeeds(t, c.Shares.Heartbeat(id, leaveJobs))
	c.Close()
	c = startOn(t, l, log)
	if all, err := c.Shares.Offsets(id); len(all) != partitions {
		t.Errorf("%d offsets: %v", len(all), err)
	}
	if err := c.Admin.Delete(id, partition.NewFuture()); err != nil {
		t.Error(err)
	}
	c.Close()
	for _, b := range log.written() {
		if len(b) > batchBytes {
			t.Errorf("a batch of %d bytes", len(b))
		}
	}
	c = startOn(t, l, log)
	defer c.Close()
	if _, err := c.Shares.Offsets(id); !errors.Is(err, ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
}
