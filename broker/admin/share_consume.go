package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/wire/client"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// shareRecords is the most records that a share consumer acquires at once.
	shareRecords = 500
	// sharePoll is how long one fetch of a share consumer waits, and how often it checks whether it has reached the end.
	sharePoll = 200 * time.Millisecond
)

// shareConsumer is the state of a Consume call with a share group.
type shareConsumer struct {
	*consumer
	client *kgo.Client

	mu      sync.Mutex
	refused error // the first failed acknowledgement
}

func (o ConsumeOptions) checkShare() error {
	switch {
	case o.ShareGroup == "":
	case o.Group != "":
		return fmt.Errorf("%w: join either a consumer group or a share group", ErrOptions)
	case len(o.Partitions) > 0:
		return fmt.Errorf("%w: a share group assigns the partitions itself; name the topic without partitions", ErrOptions)
	case o.Committed:
		return fmt.Errorf("%w: the isolation level of a share group is its setting share.isolation.level", ErrOptions)
	}
	return nil
}

// asShareMember consumes as a member of a share group. begin has the positions for a group that is new to the topic.
func (r *consumer) asShareMember(ctx context.Context, begin map[int32]int64) (err error) {
	if err := r.c.checkShareGroupName(ctx, r.o.ShareGroup); err != nil {
		return err
	}
	if r.o.From.Kind != AtEnd {
		if err := r.startShareGroup(ctx, begin); err != nil {
			return err
		}
	}
	s := &shareConsumer{consumer: r}
	most := int64(shareRecords)
	if r.o.Max > 0 { // acquiring a record uses up one of its delivery attempts
		most = min(most, r.o.Max)
	}
	s.client, err = kgo.NewClient(append(slices.Clone(r.c.opts), kgo.ShareGroup(r.o.ShareGroup), kgo.ConsumeTopics(r.o.Topic),
		kgo.ShareMaxRecords(int32(most)), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(sharePoll),
		kgo.ShareAckCallback(s.acknowledged))...)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	defer s.client.Close() // releases the records that were not accepted
	for checked := (time.Time{}); ctx.Err() == nil; {
		n, err := s.poll(ctx)
		if err == nil && (n == 0 || r.o.ToEnd && time.Since(checked) > sharePoll) {
			checked, err = time.Now(), s.checkEnd(ctx)
		}
		if errors.Is(err, errDone) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkShareGroupName fails if a group of another type has the name. franz-go would try to join it forever.
func (c *Client) checkShareGroupName(ctx context.Context, group string) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, _ := groups.List(ctx, c.kgo) // an unavailable coordinator need not be this group's
	if g, exists := all[group]; exists && !g.IsShare() {
		return notShareGroup(group)
	}
	return nil
}

// startShareGroup sets the start offsets of a group that has none in the topic.
func (r *consumer) startShareGroup(ctx context.Context, begin map[int32]int64) error {
	ctx, done := r.c.withTimeout(ctx)
	defer done()
	started := func() (bool, error) {
		offsets, err := r.c.shareOffsets(ctx, r.o.ShareGroup)
		if err != nil {
			return false, r.c.explain("offsets of share group "+r.o.ShareGroup, err)
		}
		return len(offsets[r.o.Topic]) > 0, nil
	}
	if yes, err := started(); yes || err != nil {
		return err
	}
	var plan []OffsetReset
	for p, offset := range begin {
		plan = append(plan, OffsetReset{Topic: r.o.Topic, Partition: p, To: offset})
	}
	err := r.c.ResetShareOffsets(ctx, r.o.ShareGroup, plan)
	if errors.Is(err, kerr.NonEmptyGroup) {
		if yes, _ := started(); yes { // another member was faster
			return nil
		}
	}
	return err
}

func (s *shareConsumer) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = cmp.Or(s.refused, results.Error())
}

// poll shows the records of one fetch, accepts them, and returns their number. It returns errDone at Max records.
func (s *shareConsumer) poll(ctx context.Context) (int, error) {
	most := int64(shareRecords)
	if s.o.Max > 0 {
		most = min(most, s.o.Max-s.n)
	}
	soon, cancel := context.WithTimeout(ctx, 2*sharePoll)
	fetches := s.client.PollRecords(soon, int(most))
	cancel()
	for _, e := range fetches.Errors() {
		if code := (*kerr.Error)(nil); errors.As(e.Err, &code) && !code.Retriable || client.Unsupported(e.Err) {
			return 0, s.c.explain(fmt.Sprintf("read %s in share group %s", s.o.Topic, s.o.ShareGroup), e.Err)
		}
	}
	records := fetches.Records()
	for _, record := range records {
		if err := s.show(record); err != nil {
			return 0, err
		}
		s.n++
	}
	if err := s.idle(); err != nil || len(records) == 0 { // Idle flushes the output, which must precede the acceptance
		return 0, err
	}
	s.client.MarkAcks(kgo.AckAccept, records...)
	flush, done := s.c.withTimeout(context.WithoutCancel(ctx))
	defer done()
	err := s.client.FlushAcks(flush)
	if last := s.o.Max > 0 && s.n >= s.o.Max; !last {
		return len(records), nil // the group redelivers what it could not accept
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = cmp.Or(err, s.refused); err != nil {
		return 0, s.c.explain("accept the records, which may be delivered again", err)
	}
	return len(records), errDone
}

// checkEnd returns errDone if, with ToEnd, the group has finished all records below the end offsets. It fails if the
// topic was deleted.
func (s *shareConsumer) checkEnd(ctx context.Context) error {
	if !s.o.ToEnd {
		if time.Since(s.lastData) < s.c.o.Timeout {
			return nil
		}
		s.lastData = time.Now()
		return confirmDeleted(ctx, s.c, s.o.Topic)
	}
	call, done := s.c.withTimeout(ctx)
	defer done()
	offsets, err := s.c.shareOffsets(call, s.o.ShareGroup)
	switch {
	case ctx.Err() != nil:
		return errDone
	case err != nil:
		return s.c.explain("offsets of share group "+s.o.ShareGroup, err)
	case len(offsets[s.o.Topic]) == 0: // or this member has yet to join
		return confirmDeleted(ctx, s.c, s.o.Topic)
	}
	for p, end := range s.end {
		if o, ok := offsets.Lookup(s.o.Topic, p); !ok || o.StartOffset < end && o.Lag != 0 { // Kafka's start offset trails
			return nil
		}
	}
	return errDone
}
