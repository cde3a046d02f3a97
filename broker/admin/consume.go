package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/layout"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ConsumeOptions configure [Client.Consume].
type ConsumeOptions struct {
	Topic      string
	Partitions []int32      // empty means all
	From       Position     // with Group, applies only to partitions without a committed offset
	Group      string       // consumer group to join; delivered records are committed
	Max        int64        // maximum number of records; 0 means no limit
	ToEnd      bool         // stop at the end offsets that the partitions had at the start
	Committed  bool         // use read_committed isolation
	Idle       func() error // optional; called before waiting for more records; its error ends Consume

	// Until, with ToEnd, stops before this offset instead, if it comes earlier. A time selects the records whose
	// timestamps are before it. Timestamps are not ordered, so Consume still reads to the end offsets. With any Until, a
	// time in From also leaves out older records; without one it only chooses the first offset.
	Until *Position
	// ShareGroup is a share group to join. Records are accepted after show and then Idle have returned for them. From,
	// unless it is the end, starts a group that is new to the topic. ToEnd waits until the group as a whole has finished
	// the records up to the end offsets.
	ShareGroup string
	// Filter, if set, selects the records to deliver. The others do not count towards Max, but a Group commits them too.
	Filter func(*Record) bool

	onBatch func(partition int32, b batch.Batch) // see fetcher
}

// Record is a consumed record. The caller owns its bytes.
type Record = kgo.Record

// errDone ends the fetch loop successfully.
var errDone = errors.New("done")

// Consume calls show for each record, in order within each partition except in a share group. It returns at Max
// records, at the end offsets with ToEnd, when show fails, or when ctx is done, which is not an error. It commits
// offsets only with a Group. Without ToEnd it waits indefinitely for an unavailable broker.
func (c *Client) Consume(ctx context.Context, o ConsumeOptions, show func(*Record) error) (n int64, err error) {
	if o.ShareGroup != "" && o.Filter != nil {
		return 0, fmt.Errorf("%w: a member of a share group cannot filter, because it would take the other records from the queue", ErrOptions)
	}
	if o.Group != "" && len(o.Partitions) > 0 {
		return 0, fmt.Errorf("%w: a group assigns the partitions itself; name the topic without partitions", ErrOptions)
	}
	if o.Until != nil && (o.Until.Shift || !o.ToEnd || o.Group+o.ShareGroup != "") {
		return 0, fmt.Errorf("%w: the position to stop at cannot be relative, and a member of a group cannot have one", ErrOptions)
	}
	if err := o.checkShare(); err != nil {
		return 0, err
	}
	if err := c.boundByTime(ctx, &o); err != nil {
		return 0, err
	}
	begin, end, err := c.offsetRange(ctx, o)
	if err != nil {
		return 0, err
	}
	r := c.newConsumer(o, end, show)
	if o.ShareGroup != "" {
		err := r.asShareMember(ctx, begin)
		return r.n, err
	}
	if o.Group != "" {
		err := r.asMember(ctx, begin)
		return r.n, err
	}
	err = r.run(ctx, begin)
	return r.n, err
}

// offsetSpan is a range of offsets that includes both ends.
type offsetSpan struct{ first, last int64 }

// consumeSpans is like Consume with ToEnd, for a separate range of offsets in each partition.
func (c *Client) consumeSpans(ctx context.Context, o ConsumeOptions, spans map[int32]offsetSpan, show func(*Record) error) error {
	o.Partitions, o.From, o.ToEnd = slices.Sorted(maps.Keys(spans)), Position{Kind: AtStart}, true
	begin, end, err := c.offsetRange(ctx, o)
	if err != nil {
		return err
	}
	for p, span := range spans {
		begin[p], end[p] = max(begin[p], span.first), min(end[p]-1, span.last)+1
	}
	r := c.newConsumer(o, end, show)
	// Most spans are short, and a fetch cannot say where to stop.
	r.f.maxPartitionBytes = max(partitionBytes/int32(len(spans)), minPartitionBytes)
	return r.run(ctx, begin)
}

// boundByTime adds the times of a range to the filter.
func (c *Client) boundByTime(ctx context.Context, o *ConsumeOptions) error {
	if o.Until == nil {
		return nil
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	from, err := c.Interpret(ctx, o.Topic, o.From)
	if err != nil {
		return err
	}
	until, err := c.Interpret(ctx, o.Topic, *o.Until)
	if err != nil {
		return err
	}

	filter := o.Filter
	o.From, o.Until = from, &until
	o.Filter = func(r *Record) bool {
		ms := r.Timestamp.UnixMilli()
		tooOld := from.Kind == AtTime && ms < from.Time.UnixMilli()
		tooNew := until.Kind == AtTime && ms >= until.Time.UnixMilli()
		return !tooOld && !tooNew && (filter == nil || filter(r))
	}
	return nil
}

// consumer is the state of one Consume call.
type consumer struct {
	c           *Client
	o           ConsumeOptions
	show        func(*Record) error
	f           *fetcher
	end         map[int32]int64 // end offsets at the start
	positions   map[int32]int64 // uncommitted positions: the offset after the last delivered or skipped record
	n           int64           // records delivered
	lastData    time.Time       // time of the last fetched data
	callbackErr error           // error from show or Idle
}

func (c *Client) newConsumer(o ConsumeOptions, end map[int32]int64, show func(*Record) error) *consumer {
	r := &consumer{c: c, o: o, show: show, end: end, positions: map[int32]int64{}, lastData: time.Now(),
		f: &fetcher{c: c, topic: o.Topic, committed: o.Committed, next: map[int32]int64{}, onBatch: o.onBatch}}
	if o.ToEnd {
		r.f.end = end
	}
	return r
}

// run consumes from the given offsets, without a group.
func (r *consumer) run(ctx context.Context, begin map[int32]int64) (err error) {
	r.assign(begin)
	for done := r.o.ToEnd && len(r.f.next) == 0; !done; {
		done, err = r.handleError(ctx, r.f.run(ctx, r.take, r.idle))
	}
	return err
}

// assign adds partitions at the given offsets. With ToEnd it skips those that are already at their end.
func (r *consumer) assign(begin map[int32]int64) {
	for p, from := range begin {
		if !r.o.ToEnd || from < r.end[p] {
			r.f.next[p] = from
		}
	}
}

func (r *consumer) take(got chunk) error {
	r.lastData = time.Now()
	for _, rec := range got.records {
		if r.o.ToEnd && rec.Offset >= r.end[rec.Partition] {
			break
		}
		if r.o.Filter != nil && !r.o.Filter(rec) {
			continue
		}
		r.positions[rec.Partition] = rec.Offset
		if r.callbackErr = r.show(rec); r.callbackErr != nil {
			return r.callbackErr
		}
		r.positions[rec.Partition] = rec.Offset + 1
		r.n++
		if r.o.Max > 0 && r.n >= r.o.Max {
			return errDone
		}
	}
	r.positions[got.partition] = got.next
	if r.o.ToEnd && got.next >= r.end[got.partition] {
		r.positions[got.partition] = r.end[got.partition]
		delete(r.f.next, got.partition)
		if len(r.f.next) == 0 {
			return errDone
		}
	}
	return nil
}

func (r *consumer) idle() error {
	if r.callbackErr == nil && r.o.Idle != nil {
		r.callbackErr = r.o.Idle()
	}
	return r.callbackErr
}

// handleError reports whether the fetcher's error ends Consume. If not, it backs off before returning.
func (r *consumer) handleError(ctx context.Context, err error) (bool, error) {
	switch {
	case r.callbackErr != nil:
		return true, r.callbackErr
	case errors.Is(err, errDone), ctx.Err() != nil:
		return true, nil
	case errors.Is(err, kerr.OffsetOutOfRange): // retention deleted the position
		if err = r.c.clampOffsets(ctx, r.f, r.o); err == nil && r.o.ToEnd {
			maps.DeleteFunc(r.f.next, func(p int32, next int64) bool { return next >= r.end[p] })
			if len(r.f.next) == 0 {
				return true, nil
			}
		}
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		clear(r.positions) // the offsets would be wrong for a recreated topic
		if why := confirmDeleted(ctx, r.c, r.o.Topic); why != nil && ctx.Err() == nil {
			return true, why
		}
	}
	var code *kerr.Error
	if errors.As(err, &code) && !code.Retriable || errors.Is(err, errRecreated) || errors.Is(err, batch.ErrCorrupt) ||
		errors.Is(err, codec.ErrCorrupt) || r.o.ToEnd && time.Since(r.lastData) > r.c.o.Timeout {
		return true, r.c.explain("read "+r.o.Topic, err)
	}
	_ = sleep.For(ctx, retryBackoff)
	return false, nil
}

// confirmDeleted returns an error if the topic stays unknown until the timeout, and nil otherwise. It retries because a
// restarted broker may not know all topics yet.
func confirmDeleted(ctx context.Context, c *Client, topic string) (why error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	for {
		_, err := c.lookupTopics(ctx, []string{topic})
		switch {
		case ctx.Err() != nil:
			return why
		case !errors.Is(err, kerr.UnknownTopicOrPartition):
			return nil
		}
		why = err
		_ = sleep.For(ctx, retryBackoff)
	}
}

// clampOffsets moves each fetch position into its partition's current offset range.
func (c *Client) clampOffsets(ctx context.Context, f *fetcher, o ConsumeOptions) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	starts, err := c.resolve(ctx, o.Topic, o.Partitions, Position{Kind: AtStart})
	if err != nil {
		return err
	}
	ends, err := c.resolve(ctx, o.Topic, o.Partitions, Position{Kind: AtEnd})
	if err != nil {
		return err
	}
	for p, next := range f.next {
		f.next[p] = min(max(next, starts[p]), ends[p])
	}
	return nil
}

// offsetRange returns each partition's starting position and current end offset.
func (c *Client) offsetRange(ctx context.Context, o ConsumeOptions) (begin, end map[int32]int64, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	starts, err := c.resolve(ctx, o.Topic, o.Partitions, Position{Kind: AtStart})
	if err != nil {
		return nil, nil, err
	}
	last := Position{Kind: AtEnd}
	if o.Committed {
		last.Kind = atStable
	}
	if end, err = c.resolve(ctx, o.Topic, o.Partitions, last); err != nil {
		return nil, nil, err
	}
	stop := maps.Clone(end) // A negative shift counts back from here.
	if o.Until != nil {
		until, err := c.resolve(ctx, o.Topic, o.Partitions, *o.Until)
		if err != nil {
			return nil, nil, err
		}
		for p := range end {
			stop[p] = min(end[p], until[p])
		}
		if o.Until.Kind != AtTime {
			end = stop
		}
	}
	if begin, err = c.resolve(ctx, o.Topic, o.Partitions, o.From); err != nil {
		return nil, nil, err
	}
	for p := range begin {
		if o.From.Shift && o.From.Offset < 0 {
			begin[p] = stop[p] + o.From.Offset
		} else if o.From.Shift {
			begin[p] = starts[p] + o.From.Offset
		}
		begin[p] = min(max(begin[p], starts[p]), end[p])
	}
	return begin, end, nil
}

// Layout returns a function that formats records by a layout such as ExactLayout. A null key or value prints as
// nothing.
func Layout(layout string) (show func(dst []byte, r *Record) []byte, err error) {
	return LayoutNull(layout, "")
}

// LayoutNull is like Layout, but prints null for a null key or value.
func LayoutNull(layoutText, null string) (show func(dst []byte, r *Record) []byte, err error) {
	w, err := layout.NewWriter(layoutText, null)
	if err != nil {
		return nil, fmt.Errorf("%w: layout %q: %w", ErrOptions, layoutText, err)
	}
	return w, nil
}
