package consume

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// CountedRead is one group member that reads a number of records as fast as it can, as kafka-consumer-perf-test does.
// Unlike a scenario, it creates no topic, verifies nothing, and leaves its group with the committed offsets.
type CountedRead struct {
	// Flow gives the topic, the group and the client's settings.
	Flow plan.Consume
	// Pattern selects the topics that exist at the start instead, unless it is nil.
	Pattern *regexp.Regexp
	Records int64
	// Timeout ends the read when no record has arrived for this long.
	Timeout time.Duration
	// Progress is called after each poll that returned records.
	Progress func(ReadTotals)
}

// adminTimeout limits the checks before a CountedRead, and its last commit.
const adminTimeout = 30 * time.Second

// ErrNotRead means that the group or the pattern of a CountedRead does not suit the cluster.
var ErrNotRead = errors.New("nothing was read")

// ReadTotals are the figures of a CountedRead from Start until At.
type ReadTotals struct {
	Start, At time.Time
	// Bytes counts keys and values.
	Records, Bytes, Polls int64
	// Joining is the time until the member got its first assignment.
	Joining time.Duration
}

// Run reads until it has the records, the timeout expires or ctx ends. It refuses a group that has members with another
// client ID, because it would take records from an application.
func (r CountedRead) Run(ctx context.Context, config kclient.Config) (t ReadTotals, err error) {
	topics, err := r.prepare(ctx, config)
	if err != nil {
		return t, err
	}
	var joining atomic.Int64
	start := time.Now()
	client, err := kgo.NewClient(append(r.clientOpts(config), kgo.ConsumeTopics(topics...),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			joining.CompareAndSwap(0, int64(time.Since(start)))
		}))...)
	if err != nil {
		return t, err
	}
	defer client.Close()
	t.Start = start
	for last := start; t.Records < r.Records && ctx.Err() == nil && time.Since(last) < r.Timeout && !kclient.IsDenied(err); {
		poll, cancel := context.WithDeadline(ctx, last.Add(r.Timeout))
		fetches := client.PollRecords(poll, int(r.Records-t.Records))
		if poll.Err() == nil {
			err = fetches.Err()
		}
		cancel()
		t.At, t.Joining = time.Now(), time.Duration(joining.Load())
		for record := range fetches.RecordsAll() {
			t.Records, t.Bytes = t.Records+1, t.Bytes+int64(len(record.Key)+len(record.Value))
		}
		if !fetches.Empty() {
			last, t.Polls = t.At, t.Polls+1
			r.Progress(t)
		}
	}
	if err != nil && t.Records < r.Records {
		return t, fmt.Errorf("reading in group %s: %w", r.Flow.Group, err)
	}
	if r.Flow.Commit.Kind == "none" {
		return t, nil
	}
	commit, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminTimeout)
	defer cancel()
	// Like the Java client's last commit, this one may fail when another member of the test leaves at the same time.
	_ = client.CommitUncommittedOffsets(commit)
	return t, nil
}

// prepare checks the group, and returns the topics to read.
func (r CountedRead) prepare(ctx context.Context, config kclient.Config) (topics []string, err error) {
	client, err := kgo.NewClient(append(config.Opts("admin"), kgo.RequestRetries(4))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	if _, err := admin.BrokerMetadata(ctx); err != nil {
		return nil, config.Explain(adminTimeout, err)
	}
	for _, id := range kclient.GroupMembers(ctx, client, r.Flow.Group) {
		if id != r.Flow.ClientID {
			return nil, fmt.Errorf("%w: group %s has a member with the client ID %q, which would miss the records that this test reads: "+
				"choose another --group, or give all members of a test one client.id", ErrNotRead, r.Flow.Group, id)
		}
	}
	if r.Pattern == nil {
		// A missing topic is not an error, because a producer that starts at the same time may create it.
		_, err := admin.ListTopics(ctx, r.Flow.Topic.Name)
		return []string{r.Flow.Topic.Name}, err
	}
	all, err := admin.ListTopics(ctx)
	topics = slices.DeleteFunc(all.Names(), func(name string) bool { return !r.Pattern.MatchString(name) })
	if err == nil && len(topics) == 0 {
		err = fmt.Errorf("%w: no topic matches %s", ErrNotRead, r.Pattern)
	}
	return topics, err
}

func (r CountedRead) clientOpts(config kclient.Config) []kgo.Opt {
	f := r.Flow
	opts := slices.Concat(config.Opts("consume"), fetchOpts(f.Fetch), flow.ClientID(f.ClientID), []kgo.Opt{kgo.ConsumerGroup(f.Group)})
	if f.Start == "latest" {
		opts = append(opts, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	}
	if f.Isolation == "read_committed" {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if f.Protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	if f.Commit.Kind == "none" {
		return append(opts, kgo.DisableAutoCommit())
	}
	return append(opts, kgo.AutoCommitInterval(f.Commit.Every))
}
