package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitInterval is how often a busy member commits. An idle member commits immediately.
const commitInterval = 5 * time.Second

// assignmentChange is a set of partitions that the group assigns to the member or revokes.
type assignmentChange struct {
	partitions []int32
	revoked    bool
	applied    chan struct{} // closed once the consumer has applied the change, and committed revoked partitions
}

// member is a consumer group membership. franz-go maintains it and commits offsets; a fetcher reads the records.
type member struct {
	*kgo.Client
	changes chan assignmentChange
	left    chan struct{} // closed when the consumer stops receiving changes
}

// join joins the group. The caller must call leave.
func (c *Client) join(o ConsumeOptions) (*member, error) {
	m := &member{changes: make(chan assignmentChange), left: make(chan struct{})}
	tell := func(away bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(ctx context.Context, _ *kgo.Client, all map[string][]int32) {
			mv := assignmentChange{partitions: all[o.Topic], revoked: away, applied: make(chan struct{})}
			if len(mv.partitions) == 0 {
				return
			}
			select {
			case m.changes <- mv:
				<-mv.applied
			case <-m.left:
			case <-ctx.Done():
			}
		}
	}
	client, err := kgo.NewClient(append(slices.Clone(c.opts), kgo.ConsumerGroup(o.Group), kgo.ConsumeTopics(o.Topic),
		kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer(), kgo.RoundRobinBalancer()), // all clients support these, so mixed groups work
		kgo.OnPartitionsAssigned(tell(false)), kgo.OnPartitionsRevoked(tell(true)), kgo.OnPartitionsLost(tell(true)))...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	client.PauseFetchTopics(o.Topic) // the fetcher reads the records instead
	m.Client = client
	return m, nil
}

// leave leaves the group immediately, so that the other members need not wait for a session timeout.
func (m *member) leave() {
	close(m.left)
	m.Close()
}

// asMember consumes as a group member. begin has the positions for partitions without a committed offset.
func (r *consumer) asMember(ctx context.Context, begin map[int32]int64) (err error) {
	m, err := r.c.join(r.o)
	if err != nil {
		return err
	}
	defer m.leave()
	defer func() {
		if flushed := r.idle(); flushed == nil { // commit only records that were flushed
			if late := r.commit(ctx, m); err == nil {
				err = late
			}
		}
	}()
	last := time.Now()
	idle := func() error {
		if err := r.idle(); err != nil {
			return err
		}
		last = time.Now()
		r.callbackErr = r.commitLenient(ctx, m)
		return r.callbackErr
	}
	take := func(got chunk) error {
		if err := r.take(got); err != nil || time.Since(last) < commitInterval {
			return err
		}
		return idle()
	}
	for {
		running, stop := context.WithCancel(ctx)
		var moved *assignmentChange
		watched := make(chan struct{})
		go func() {
			defer close(watched)
			select {
			case mv := <-m.changes:
				moved = &mv
				stop()
			case <-running.Done():
			}
		}()
		var ended error
		if len(r.f.next) > 0 {
			ended = r.f.run(running, take, idle)
			stop()
		}
		<-watched
		stop()
		over := moved == nil || r.callbackErr != nil || errors.Is(ended, errDone)
		if moved != nil {
			err := r.applyChange(ctx, m, *moved, begin)
			close(moved.applied)
			if err != nil || r.o.ToEnd && !moved.revoked && len(r.f.next) == 0 {
				return err
			}
		}
		if over {
			if done, err := r.handleError(ctx, ended); done {
				return err
			}
		}
	}
}

// applyChange starts or stops consuming the partitions of an assignment change.
func (r *consumer) applyChange(ctx context.Context, m *member, mv assignmentChange, begin map[int32]int64) error {
	if mv.revoked {
		if err := r.idle(); err != nil {
			return err
		}
		err := r.commitLenient(ctx, m)
		for _, p := range mv.partitions {
			delete(r.f.next, p)
			delete(r.positions, p)
		}
		return err
	}
	bounded, done := r.c.withTimeout(ctx)
	defer done()
	committed, err := r.c.kadm.FetchOffsets(bounded, r.o.Group)
	if err != nil {
		return r.c.explain("offsets of group "+r.o.Group, err)
	}
	from := map[int32]int64{}
	for _, p := range mv.partitions {
		from[p] = begin[p]
		if committed != nil {
			if o, ok := committed.Lookup(r.o.Topic, p); ok && o.At >= 0 {
				from[p] = o.At
			}
		}
	}
	r.assign(from)
	r.lastData = time.Now()
	return nil
}

// commitLenient commits, but ignores errors that a running member recovers from. If the group has removed the member,
// as after a machine's suspend, franz-go rejoins, and the next owner of the partitions resumes at the committed
// offsets. The fetcher reports a deleted topic.
func (r *consumer) commitLenient(ctx context.Context, m *member) error {
	err := r.commit(ctx, m)
	for _, why := range []error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID} {
		if errors.Is(err, why) {
			return nil
		}
	}
	return err
}

// commit commits the positions that advanced since the last commit, even if ctx is canceled.
func (r *consumer) commit(ctx context.Context, m *member) (err error) {
	if len(r.positions) == 0 {
		return nil
	}
	offsets := map[int32]kgo.EpochOffset{}
	for p, at := range r.positions {
		offsets[p] = kgo.EpochOffset{Epoch: -1, Offset: at}
	}
	ctx, done := r.c.withTimeout(context.WithoutCancel(ctx))
	defer done()
	m.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{r.o.Topic: offsets},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, failed error) {
			err = failed
			if resp == nil {
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if err == nil {
						err = kerr.ErrorForCode(p.ErrorCode)
					}
				}
			}
		})
	if err == nil {
		clear(r.positions)
	}
	return r.c.explain("commit offsets of group "+r.o.Group, err)
}
