package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/stamps"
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
	sampledPartitions = 16 // per topic
	sampledTail       = 5  // more than one, because the last may be a transaction marker
	sampleTimeout     = 3 * time.Second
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
	origins, err := fx.origins(ctx, names)
	if err != nil {
		return fmt.Errorf("%w: inspecting the topics: %w", kclient.ErrUnreachable, err)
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

// suggestTopic returns a topic name that no application is likely to use.
func suggestTopic(name string) string {
	if strings.HasPrefix(name, "loadscript-") {
		return name + "-2"
	}
	return "loadscript-" + name
}

// origins classifies the named topics.
func (fx *Fixtures) origins(ctx context.Context, names []string) (map[string]origin, error) {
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
			continue
		case created[name]:
			origins[name] = originRuns
		default:
			old = append(old, name)
		}
		fx.Existing[name] = Existing{Partitions: int32(len(d.Partitions))}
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
	for _, part := range []map[string]map[int32]kgo.Offset{tails, heads} {
		for name, own := range writtenByRuns(ctx, fx.opts.Client, part, fx.opts.Sampled) {
			if !own {
				origins[name] = originForeign
				fx.Existing[name] = Existing{Partitions: fx.Existing[name].Partitions, Foreign: true}
				delete(heads, name)
			}
		}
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

// writtenByRuns reports for each topic whether runs wrote the records at the given offsets. A topic that returns no
// records counts as foreign. sampled is as in Options.
func writtenByRuns(ctx context.Context, config kclient.Config, from map[string]map[int32]kgo.Offset,
	sampled func(*kgo.Record)) map[string]bool {
	own, foreign := map[string]bool{}, map[string]bool{}
	responded, _ := readSamples(ctx, config, from, sampleTimeout, func(r *kgo.Record) {
		if !isForeign(r) {
			return
		}
		foreign[r.Topic] = true
		if sampled != nil {
			sampled(r)
		}
	})
	for topic := range from {
		own[topic] = responded[topic] && !foreign[topic]
	}
	return own
}

// isForeign reports whether no run wrote the record.
func isForeign(r *kgo.Record) bool {
	_, condition := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r))
	return condition == stamps.Unknown
}

// readSamples visits the records of one fetch from each of the offsets. It returns the topics that returned anything,
// and the first error.
func readSamples(ctx context.Context, config kclient.Config, from map[string]map[int32]kgo.Offset, limit time.Duration,
	visit func(*kgo.Record)) (responded map[string]bool, err error) {
	type partition struct {
		topic  string
		number int32
	}
	pending := map[partition]bool{}
	for topic, partitions := range from {
		for number := range partitions {
			pending[partition{topic, number}] = true
		}
	}
	if len(pending) == 0 {
		return nil, nil
	}
	client, err := kgo.NewClient(append(config.Opts("look"), kgo.ConsumePartitions(from), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchMaxPartitionBytes(64<<10), kgo.FetchMaxBytes(4<<20), kgo.KeepControlRecords())...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	responded = map[string]bool{}
	for len(pending) > 0 && ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		err = cmp.Or(err, fetches.Err())
		kclient.BackOff(client, fetches) // another run may have deleted the topic
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			at := partition{p.Topic, p.Partition}
			if !pending[at] || (len(p.Records) == 0 && !kclient.IsDenied(p.Err)) {
				return
			}
			delete(pending, at)
			for _, r := range p.Records {
				responded[p.Topic] = true
				if !r.Attrs.IsControl() {
					visit(r)
				}
			}
		})
	}
	return responded, cmp.Or(err, ctx.Err())
}
