package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// ErrOccupied means that Options.OnlyNewTopics refused an existing topic.
var ErrOccupied = errors.New("topics are in use")

// origin classifies a topic by who wrote its records.
type origin int

const (
	originMissing origin = iota // the run will create it
	originRuns                  // a run created it, or runs wrote all its records
	originEmpty                 // another client created it, and it is empty
	originForeign               // it holds records that no run wrote
)

// Limits on sampling a topic's records.
const (
	sampledPartitions = 16              // per topic
	sampledTail       = 5               // more than one, because the last may be a transaction marker
	sampleTimeout     = 3 * time.Second // of the first attempt
)

// Survey describes how a run of the plan would affect a shared cluster, without changing the cluster. It returns nil if
// there is nothing to report.
func Survey(ctx context.Context, client *kgo.Client, p *plan.Plan, opts Options) ([]string, error) {
	admin := kadm.NewClient(client)
	fx := newFixtures(client, admin, opts, 0)
	if _, err := fx.admin.BrokerMetadata(ctx); err != nil {
		return nil, err
	}
	if err := fx.inspect(ctx, p); err != nil {
		return nil, err
	}
	notes := slices.Collect(maps.Values(fx.warnings))
	for group, why := range fx.Groups.inUse(ctx, groupsOf(p.Scenarios...)) {
		notes = append(notes, strings.ReplaceAll(fx.Groups.substituteNote(group, why), fx.Groups.substitute(group),
			group+"-loadscript-RUN"))
	}
	slices.Sort(notes)
	return notes, nil
}

// inspect classifies the topics that the plan writes to, and records a warning for each that holds foreign records.
func (fx *Fixtures) inspect(ctx context.Context, p *plan.Plan) error {
	if fx.opts.Dedicated {
		return nil
	}
	var names []string
	// An unstamped flow gets no warning, because its own earlier records look foreign.
	unstamped := map[string]bool{}
	for i := range p.Scenarios {
		for _, f := range p.Scenarios[i].Produce {
			unstamped[f.Topic.Name] = f.NoStamps
			if !slices.Contains(names, f.Topic.Name) {
				names = append(names, f.Topic.Name)
			}
		}
		for _, f := range p.Scenarios[i].Processes() {
			if to := f.Process.To.Name; !slices.Contains(names, to) {
				names = append(names, to)
			}
		}
	}
	origins, err := fx.origins(ctx, names, sampleTimeout)
	if err != nil {
		return fmt.Errorf("%w: inspecting the topics: %w", kclient.ErrUnreachable, err)
	}
	if fx.opts.RetryUnread {
		fx.retryUnread(ctx, origins)
	}
	var occupied []string
	for _, name := range names {
		if origins[name] == originForeign && !unstamped[name] {
			fx.warnings[name] = fmt.Sprintf("topic %s holds records that no run wrote: this run's records will stay among them and reach the topic's consumers; "+
				"to avoid that, give the script its own topic, such as %s (--only-new-topics refuses such a run)", name, suggestTopic(name))
		}
		if origins[name] == originForeign || origins[name] == originEmpty {
			occupied = append(occupied, name)
		}
	}
	if fx.opts.OnlyNewTopics && len(occupied) > 0 {
		return fmt.Errorf("%w: nothing was sent, because --only-new-topics is set and no run created these existing topics: %s; give the script its own topics, such as %s",
			ErrOccupied, strings.Join(occupied, ", "), suggestTopic(occupied[0]))
	}
	return nil
}

// retryUnread classifies the unread topics again, until each is read or denied, or ctx ends. Each attempt starts from the
// metadata, because the topic or its sampled records may have been deleted.
func (fx *Fixtures) retryUnread(ctx context.Context, origins map[string]origin) {
	start := time.Now()
	for pause := kclient.MinBackoff; ; pause = kclient.NextBackoff(pause) {
		var names []string
		for name, e := range fx.Existing {
			if e.Unread != nil && !kclient.IsDenied(e.Unread) {
				names = append(names, name)
			}
		}
		if len(names) == 0 || pace.Sleep(ctx, pause) != nil {
			return
		}
		// A failed attempt leaves the topics unread. The timeout grows, so that a slow broker can respond.
		again, _ := fx.origins(ctx, names, 2*sampleTimeout+time.Since(start))
		maps.Copy(origins, again)
	}
}

// suggestTopic returns a topic name that no application is likely to use.
func suggestTopic(name string) string {
	if strings.HasPrefix(name, "loadscript-") {
		return name + "-2"
	}
	return "loadscript-" + name
}

// origins classifies the named topics, and updates fx.Existing. limit is the timeout of each sample.
func (fx *Fixtures) origins(ctx context.Context, names []string, limit time.Duration) (map[string]origin, error) {
	origins := map[string]origin{}
	if len(names) == 0 {
		return origins, nil // an empty list would request all topics
	}
	details, err := fx.admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	created := map[string]bool{}
	if others, err := fx.otherRuns.list(ctx); err == nil { // without the run list, the records decide
		for _, g := range others {
			for topic, e := range g.Topics {
				created[topic] = created[topic] || e.Created
			}
		}
	}
	var old []string
	for _, name := range names {
		d, ok := details[name]
		switch {
		case !ok || errors.Is(d.Err, kerr.UnknownTopicOrPartition):
			origins[name] = originMissing
			delete(fx.Existing, name)
		case created[name]:
			origins[name], fx.Existing[name] = originRuns, Existing{Partitions: int32(len(d.Partitions))}
		default:
			old = append(old, name)
		}
	}
	if len(old) == 0 {
		return origins, nil
	}
	starts, err := fx.admin.ListStartOffsets(ctx, old...)
	if err != nil {
		return nil, err
	}
	ends, err := fx.admin.ListEndOffsets(ctx, old...)
	if err != nil {
		return nil, err
	}
	heads, tails := sampleOffsets(starts, ends)
	for _, name := range old {
		origins[name] = originEmpty
		if len(heads[name]) > 0 {
			origins[name] = originRuns
		}
	}
	// The newest records come first, because they show the format that is in use.
	foreignTail, unreadTail := findForeign(ctx, fx.opts.Client, tails, limit, fx.opts.Sampled)
	maps.DeleteFunc(heads, func(name string, _ map[int32]kgo.Offset) bool {
		return foreignTail[name] || failure(unreadTail[name]) != nil
	})
	foreignHead, unreadHead := findForeign(ctx, fx.opts.Client, heads, limit, fx.opts.Sampled)
	for _, name := range old {
		e := Existing{Partitions: int32(len(details[name].Partitions)), Unread: cmp.Or(failure(unreadTail[name]), failure(unreadHead[name]))}
		switch {
		case foreignTail[name] || foreignHead[name]:
			origins[name], e.Unread = originForeign, nil
		case unreadTail[name] != nil || unreadHead[name] != nil:
			origins[name] = originForeign
		default:
			// A partition without offsets was not sampled, and need not be empty.
			e.Unread = cmp.Or(kadm.ListedOffsets{name: starts[name]}.Error(), kadm.ListedOffsets{name: ends[name]}.Error())
		}
		fx.Existing[name] = e
	}
	return origins, nil
}

// sampleOffsets chooses where to sample: the first and the last records of some non-empty partitions.
func sampleOffsets(starts, ends kadm.ListedOffsets) (heads, tails map[string]map[int32]kgo.Offset) {
	heads, tails = map[string]map[int32]kgo.Offset{}, map[string]map[int32]kgo.Offset{}
	for topic, partitions := range ends {
		var filled []int32
		for p, end := range partitions {
			if start, ok := starts.Lookup(topic, p); ok && start.Err == nil && end.Err == nil && start.Offset < end.Offset {
				filled = append(filled, p)
			}
		}
		if len(filled) == 0 {
			continue
		}
		slices.Sort(filled)
		heads[topic], tails[topic] = map[int32]kgo.Offset{}, map[int32]kgo.Offset{}
		for i := range min(len(filled), sampledPartitions) {
			p := filled[i*len(filled)/min(len(filled), sampledPartitions)]
			start, _ := starts.Lookup(topic, p)
			heads[topic][p] = kgo.NewOffset().At(start.Offset)
			tails[topic][p] = kgo.NewOffset().At(max(start.Offset, partitions[p].Offset-sampledTail))
		}
	}
	return heads, tails
}

// findForeign returns the topics that have records at the given offsets that no run wrote. sampled is as in Options, and
// unread as in readSamples.
func findForeign(ctx context.Context, config kclient.Config, from map[string]map[int32]kgo.Offset, limit time.Duration,
	sampled func(*kgo.Record)) (foreign map[string]bool, unread map[string]error) {
	foreign = map[string]bool{}
	unread = readSamples(ctx, config, from, limit, func(r *kgo.Record) {
		if !isForeign(r) {
			return
		}
		foreign[r.Topic] = true
		if sampled != nil {
			sampled(r)
		}
	})
	return foreign, unread
}

// isForeign reports whether no run wrote the record.
func isForeign(r *kgo.Record) bool {
	_, condition := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r))
	return condition == stamps.Unknown
}

type partition struct {
	topic  string
	number int32
}

var errCompacted = errors.New("compaction has removed the records at the sampled offsets")

// failure returns an error of readSamples, unless there was nothing to read.
func failure(err error) error {
	if errors.Is(err, errCompacted) {
		return nil
	}
	return err
}

// fetchedBatches is the set of partitions that have returned a batch. A poll omits those that compaction has emptied.
type fetchedBatches struct{ sync.Map }

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (f *fetchedBatches) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, number int32, _ kgo.FetchBatchMetrics) {
	f.Store(partition{topic, number}, nil)
}

// readSamples visits the records of one fetch from each of the offsets. It returns an error for each topic with a
// partition that returned nothing.
func readSamples(ctx context.Context, config kclient.Config, from map[string]map[int32]kgo.Offset, limit time.Duration,
	visit func(*kgo.Record)) (unread map[string]error) {
	pending := map[partition]bool{}
	for topic, partitions := range from {
		for number := range partitions {
			pending[partition{topic, number}] = true
		}
	}
	if len(pending) == 0 {
		return nil
	}
	unread = map[string]error{}
	var fetched fetchedBatches
	client, err := kgo.NewClient(append(config.Opts("look"), kgo.ConsumePartitions(from), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchMaxPartitionBytes(64<<10), kgo.FetchMaxBytes(4<<20), kgo.KeepControlRecords(), kgo.WithHooks(&fetched))...)
	if err != nil {
		for topic := range from {
			unread[topic] = err
		}
		return unread
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	failures := map[partition]error{}
	for len(pending) > 0 && ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		kclient.BackOff(client, fetches) // another run may have deleted the topic
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			at := partition{p.Topic, p.Partition}
			failures[at] = p.Err
			if !pending[at] || (len(p.Records) == 0 && !kclient.IsDenied(p.Err)) {
				return
			}
			delete(pending, at)
			if len(p.Records) == 0 {
				unread[p.Topic] = p.Err
			}
			for _, r := range p.Records {
				if !r.Attrs.IsControl() {
					visit(r)
				}
			}
		})
	}
	for at := range pending {
		why := ctx.Err()
		if _, ok := fetched.Load(at); ok {
			why = errCompacted
		}
		unread[at.topic] = cmp.Or(failure(unread[at.topic]), failures[at], why)
	}
	return unread
}
