package group

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// rewindTest is the coordinator of group g, and the Leaders of partition t-0, which begins with 100 records.
type rewindTest struct {
	*testing.T
	c       *Coordinator
	log     memLog
	request CommitRequest // without offsets

	ends   []batch.Offset // by leader epoch
	status LeaderStatus
	mirror bool
	asked  int
	loss   batch.Epoch
	onAsk  func() // runs before the next query
}

func (x *rewindTest) Epoch(Committed) batch.Epoch {
	return batch.Epoch(len(x.ends) - 1)
}

func (x *rewindTest) EpochEnds(_ context.Context, all []EpochQuery) (out []EpochEnd) {
	for _, q := range all {
		if f := x.onAsk; f != nil {
			x.onAsk = nil
			f()
		}
		current := x.Epoch(q.Committed)
		if q.Of == batch.NoEpoch || x.mirror {
			q.Of = current
		}
		out, x.asked = append(out, EpochEnd{x.status, current, x.ends[q.Of], x.mirror, x.loss}), x.asked+1
	}
	return out
}

// elect begins an epoch with the surviving records, and appends up to end.
func (x *rewindTest) elect(surviving, end batch.Offset) {
	for i := range x.ends {
		x.ends[i] = min(x.ends[i], surviving)
	}
	x.ends = append(x.ends, end)
}

// electLossy is elect with a record of the possible loss in the metadata.
func (x *rewindTest) electLossy(surviving, end batch.Offset) {
	x.elect(surviving, end)
	x.loss = x.Epoch(Committed{})
}

func (x *rewindTest) restart() {
	if x.c != nil {
		x.c.Close()
	}
	l := newFakeTopics(fourPartitions).limits()
	l.Leaders, l.Logger = x, slog.New(slog.DiscardHandler)
	x.c = startOn(x.T, l, &x.log)
}

func (x *rewindTest) join() {
	x.request.Identity.Member = formGroup(x.T, x.c, "g", "t")
	e, _ := x.c.groups.find("g", false)
	e.mu.Lock()
	defer e.mu.Unlock()
	x.request.Generation = e.group.classic.rebalance.generation
}

func (x *rewindTest) is(got, want error) {
	x.Helper()
	if !errors.Is(got, want) {
		x.Fatalf("got %v, want %v", got, want)
	}
}

func (x *rewindTest) commitAt(o batch.Offset, epoch batch.Epoch) error {
	r := x.request
	r.Offsets = []Committed{at("t", 0, o)}
	r.Offsets[0].Epoch = epoch
	x.c.Bind(x.Context(), r)
	done := partition.NewFuture()
	if err := x.c.CommitOffsets(r, done); err != nil || !done.Ready() {
		return err
	}
	return done.Wait(x.Context())
}

func (x *rewindTest) commit(o batch.Offset) {
	x.Helper()
	x.is(x.commitAt(o, batch.NoEpoch), nil)
}

func (x *rewindTest) fetch() ([]Fetched, error) {
	return x.c.FetchOffsets(FetchRequest{Group: "g", Epoch: NoGeneration, Partitions: []TopicPartition{{"t", 0}}})
}

func (x *rewindTest) want(o batch.Offset) {
	x.Helper()
	if got, err := x.fetch(); err != nil || got[0].Offset != o {
		x.Fatalf("fetched %+v, %v; want offset %d", got, err, o)
	}
}

func (x *rewindTest) heartbeat() error {
	return x.c.Heartbeat("g", x.request.Identity, x.request.Generation)
}

// resetShare resets share group q.
func (x *rewindTest) resetShare(start int64) {
	x.Helper()
	at := consumer.TopicPartition{Topic: fourPartitions["t"].ID}
	x.is(wait(x.T, x.c.Shares.ResetOffsets("q", []share.Offset{{TopicPartition: at, Start: start}})).Err, nil)
}

func (x *rewindTest) openShare(epoch int) Result[state.Opened] {
	return wait(x.T, x.c.Shares.Open(state.Open{Key: state.Key{Group: "q", Topic: fourPartitions["t"].ID}, LeaderEpoch: int32(epoch)}))
}

func (x *rewindTest) wantShare(start int64) {
	x.Helper()
	if got := x.openShare(len(x.ends) - 1); got.Err != nil || got.Value.Start != start || got.Value.LogEpoch != state.NoEpoch {
		x.Fatalf("opened %+v, want a reset to %d", got, start)
	}
}

func runRewindTests(t *testing.T, all map[string]func(x *rewindTest)) {
	for name, run := range all {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := &rewindTest{T: t, ends: []batch.Offset{100}, status: LeaderResponded,
					request: CommitRequest{Group: "g", Generation: NoGeneration}}
				x.restart()
				defer func() { x.c.Close() }()
				run(x)
			})
		})
	}
}

func TestLostOffsetsAreRewound(t *testing.T) {
	runRewindTests(t, map[string]func(x *rewindTest){
		"two losses while the coordinator is down": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.elect(150, 300)
			x.restart()
			x.want(10)
			x.elect(5, 300)
			x.restart()
			x.want(5)
		},
		"the rewind cannot be stored": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.log.failAppends(ErrNotAvailable)
			x.want(10)
			x.restart()
			x.want(10)
		},
		"an offset with its own expiry": func(x *rewindTest) {
			x.request.Retention = time.Hour
			x.commit(100)
			x.elect(10, 200)
			x.restart()
			time.Sleep(50 * time.Minute)
			x.want(10)
			time.Sleep(40 * time.Minute)
			x.want(-1)
		},
		"a transaction that ends after the loss": func(x *rewindTest) {
			x.request.Producer = &Producer{ID: 1}
			x.commit(100)
			x.elect(10, 200)
			x.is(x.c.Offsets.Marker(Producer{ID: 1}, 0, 0, true, partition.NewFuture()), nil)
			x.want(10)
		},
		"an offset of an older release": func(x *rewindTest) {
			commitOffset(x.T, x.c, "g", "t", 100)
			x.c.VerifyOffsets(x.Context())
			x.elect(10, 200)
			x.restart()
			x.want(10)
		},
		"an offset of an older release, loaded while its partition is offline": func(x *rewindTest) {
			commitOffset(x.T, x.c, "g", "t", 100)
			x.status = LeaderOffline
			x.c.VerifyOffsets(x.Context())
			x.status = LeaderResponded
			x.elect(10, 200)
			x.want(10)
		},
		"an offset of an older release, loaded after a recorded loss": func(x *rewindTest) {
			commitOffset(x.T, x.c, "g", "t", 100)
			x.electLossy(10, 50)
			x.restart()
			x.c.VerifyOffsets(x.Context())
			x.want(10)
		},
		"a member's first commit has no epoch, and follows a recorded loss": func(x *rewindTest) {
			x.join()
			x.electLossy(10, 50)
			x.commit(100)
			x.want(10)
			x.is(x.heartbeat(), nil)
		},
		"the log has reached an offset that was beyond its end": func(x *rewindTest) {
			x.commit(150)
			x.elect(100, 200)
			x.c.VerifyOffsets(x.Context())
			x.elect(10, 200)
			x.want(10)
		},
		"an idle member repeats its position": func(x *rewindTest) {
			x.join()
			x.commit(100)
			x.elect(10, 200)
			x.commit(100)
			x.want(10)
		},
		"an offset with the flags of release 0.8": func(x *rewindTest) {
			key, _ := offsetKey("g", TopicPartition{"t", 0}).Append(nil)
			value, _ := record.Append(nil, &record.OffsetValue{Offset: 100, CommitMs: time.Now().UnixMilli()})
			var b batch.Builder
			b.Add(time.Now(), key, value, batch.Header{Key: []byte("epoch"), Value: make([]byte, 4)},
				batch.Header{Key: []byte("flags"), Value: []byte{7}})
			x.log.batches = append(x.log.batches, b.Batch())
			x.elect(10, 200)
			x.restart()
			x.want(10)
			x.commit(150)
			x.want(150)
		},
		"a member's first commit is of lost records": func(x *rewindTest) {
			x.join()
			x.elect(10, 20)
			x.is(x.commitAt(100, 0), nil)
			x.ends[1] = 200
			x.want(10)
		},
		"a commit with stale metadata": func(x *rewindTest) {
			x.status = LeaderFenced
			x.commit(150)
			x.status = LeaderResponded
			x.elect(100, 200)
			x.elect(120, 200)
			x.want(120)
		},
		"a cutover before the mirror has copied the records again": func(x *rewindTest) {
			x.mirror = true
			x.commit(100)
			x.resetShare(100)
			x.elect(10, 10)
			x.c.VerifyOffsets(x.Context())
			x.mirror, x.ends[1] = false, 200
			x.restart()
			x.want(10)
			x.wantShare(10)
		},
		"a share group's reset": func(x *rewindTest) {
			x.resetShare(100)
			x.is(x.openShare(1).Err, ErrNotAvailable) // The coordinator has yet to learn of the election.
			x.elect(10, 200)
			x.restart()
			x.status = LeaderUnreachable
			x.is(x.openShare(1).Err, ErrNotAvailable)
			x.status = LeaderResponded
			x.wantShare(10)
		},
		"a member commits lost records late": func(x *rewindTest) {
			x.join()
			x.commit(5)
			x.elect(10, 20)
			x.commit(100)
			x.ends[1] = 200
			x.want(10)
			x.is(x.heartbeat(), nil)
		},
		"the leader is unreachable": func(x *rewindTest) {
			x.join()
			x.commit(100)
			x.elect(10, 200)
			x.status = LeaderUnreachable
			x.want(100)
			x.c.Leave("g", []Identity{x.request.Identity})
			_, err := x.fetch()
			x.is(err, ErrUnverified)
			_, err = x.c.FetchOffsets(FetchRequest{Group: "g", Epoch: NoGeneration, All: true})
			x.is(err, nil)
			if x.c.VerifyOffsets(x.Context()) {
				x.Error("the verification counts as complete")
			}
			x.status = LeaderResponded
			x.want(10)
		},
	})
}

// A member that had to rejoin would restart its partitions without an offset at auto.offset.reset.
func TestALossRemovesNoMember(t *testing.T) {
	runRewindTests(t, map[string]func(x *rewindTest){
		"the offset survives": func(x *rewindTest) {
			x.join()
			x.commit(100)
			x.electLossy(100, 200)
			x.c.VerifyOffsets(x.Context())
			x.is(x.heartbeat(), nil)
			x.commit(200)
		},
		"the offset is rewound": func(x *rewindTest) {
			x.commit(100)
			joined := beat(x.T, x.c, "g", full("m", 0))
			x.electLossy(10, 200)
			x.want(10)
			x.is(wait(x.T, x.c.ConsumerHeartbeat("g", minimal("m", joined.Epoch))).Err, nil)
		},
	})
}

func TestIntactOffsetsAreNotRewound(t *testing.T) {
	runRewindTests(t, map[string]func(x *rewindTest){
		"a reset beyond the end after a recorded loss": func(x *rewindTest) {
			x.electLossy(10, 50)
			x.commit(100)
			x.restart()
			x.c.VerifyOffsets(x.Context())
			x.want(100)
		},
		"an offset of an older release within a log that has had a loss": func(x *rewindTest) {
			x.electLossy(10, 50)
			commitOffset(x.T, x.c, "g", "t", 50)
			x.c.VerifyOffsets(x.Context())
			x.want(50)
		},
		"a clean failover, and a client with an outdated epoch": func(x *rewindTest) {
			x.join()
			x.commit(100)
			x.elect(100, 200)
			x.want(100)
			x.is(x.commitAt(200, 0), nil)
			x.elect(200, 300)
			x.want(200)
			x.is(x.heartbeat(), nil)
		},
		"a member joins after a loss, and stays through a failover": func(x *rewindTest) {
			x.commit(50)
			x.electLossy(80, 150)
			x.join()
			x.want(50)
			x.elect(150, 200)
			x.restart()
			x.commit(200)
			x.is(x.heartbeat(), nil)
		},
		"a commit of the current epoch asks no leader": func(x *rewindTest) {
			x.join()
			x.is(cmp.Or(x.commitAt(50, 0), x.commitAt(60, 0)), nil)
			x.want(60)
			if x.asked > 0 {
				x.Errorf("%d queries", x.asked)
			}
		},
		"the coordinator's metadata is stale": func(x *rewindTest) {
			x.status = LeaderFenced
			x.commit(150)
			x.status = LeaderResponded
			x.elect(100, 200)
			x.want(150)
		},
		"a deliberate commit beyond the end": func(x *rewindTest) {
			x.commit(50)
			x.elect(100, 100)
			x.commit(1000)
			x.c.VerifyOffsets(x.Context())
			x.elect(100, 200)
			x.want(1000)
		},
		"a deliberate commit beyond the end, and a restart of the leader": func(x *rewindTest) {
			x.commit(1000)
			for _, status := range []LeaderStatus{LeaderOffline, LeaderUnreachable} {
				x.status = status
				x.restart()
				x.c.VerifyOffsets(x.Context())
				x.status = LeaderResponded
				x.elect(100, 100)
				x.want(1000)
			}
		},
		"a deliberate commit after the loss": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.commit(100)
			x.want(100)
		},
		"a transaction while the partition is offline after a failover": func(x *rewindTest) {
			x.join()
			x.commit(100)
			x.elect(100, 200)
			x.elect(200, 200)
			x.status, x.request.Producer = LeaderOffline, &Producer{ID: 1}
			x.commit(200)
			x.status = LeaderResponded
			x.is(x.c.Offsets.Marker(Producer{ID: 1}, 0, 0, true, partition.NewFuture()), nil)
			x.want(200)
		},
		"a share group's resets": func(x *rewindTest) {
			for _, start := range []int64{100, 200, 1000} {
				x.resetShare(start)
				x.elect(200, 200)
				x.wantShare(start)
			}
		},
		"a mirror copies the records again": func(x *rewindTest) {
			x.mirror = true
			x.commit(100)
			x.resetShare(100)
			x.elect(10, 50)
			x.want(100)
			if x.c.VerifyOffsets(x.Context()) {
				x.Error("the verification counts as complete")
			}
			x.ends[1] = 100
			x.c.VerifyOffsets(x.Context())
			x.mirror = false
			x.restart()
			x.wantShare(100)
			x.want(100)
		},
		"a new member reaches the same offset": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 100)
			x.join()
			x.want(10)
			x.commit(100)
			x.want(100)
		},
		"a commit is in flight": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.log.setManual(true)
			x.commit(150)
			x.want(10)
			x.log.flush(nil)
			x.want(150)
		},
		"a transaction is open": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.request.Producer = &Producer{ID: 1}
			x.commit(150)
			x.want(10)
			x.is(x.c.Offsets.Marker(Producer{ID: 1}, 0, 0, true, partition.NewFuture()), nil)
			x.want(150)
		},
		"a deletion is in flight": func(x *rewindTest) {
			x.commit(100)
			x.elect(10, 200)
			x.log.setManual(true)
			x.is(x.c.Admin.Delete("g", partition.NewFuture()), nil)
			x.want(10)
			x.log.flush(nil)
			x.want(-1)
		},
	})
}
