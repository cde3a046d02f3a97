package drive

import (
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

	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// ErrOccupied is why a run with Options.OnlyNewTopics does not begin.
var ErrOccupied = errors.New("topics are in use")

// origin is where what a topic holds comes from.
type origin int

const (
	missing origin = iota // the run creates it
	ofRuns                // a run created it, or all that it holds is runs'
	empty                 // somebody made it, and it holds nothing yet
	foreign               // it holds records that no run wrote
)

// Limits of the look at what topics hold.
const (
	sampled     = 16 // partitions of a topic, at most
	sampledTail = 5  // records: the last may be the mark of a transaction
	sampleLimit = 3 * time.Second
)

// Survey says what a run of the plan would do to a cluster that is in use, and changes nothing there. Nothing to say is nil.
func Survey(ctx context.Context, p *plan.Plan, opts Options) ([]string, error) {
	opts.defaults()
	client, err := kgo.NewClient(append(clientOpts(opts, "plan"), kgo.RequestRetries(1), kgo.RequestTimeoutOverhead(opts.Prepare))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	fx := newFixtures(kadm.NewClient(client), opts, 0)
	if _, err := fx.admin.BrokerMetadata(ctx); err != nil {
		return nil, err
	}
	if err := fx.survey(ctx, p); err != nil {
		return nil, err
	}
	notes := slices.Collect(maps.Values(fx.strange))
	for group, why := range fx.groups.taken(ctx, groupsOf(p.Scenarios...)) {
		notes = append(notes, strings.ReplaceAll(fx.groups.besideNote(group, why), fx.groups.beside(group), group+"-loadscript-RUN"))
	}
	slices.Sort(notes)
	return notes, nil
}

// survey looks, before anything is sent, at the topics that the plan sends to.
func (fx *fixtures) survey(ctx context.Context, p *plan.Plan) error {
	if fx.opts.Alone {
		return nil
	}
	var names []string
	for i := range p.Scenarios {
		for _, f := range p.Scenarios[i].Produce {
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
		return fmt.Errorf("%w: looking at the topics: %w", ErrUnreachable, err)
	}
	var occupied []string
	for _, name := range names {
		if origins[name] == foreign {
			fx.strange[name] = fmt.Sprintf("topic %s holds records that no run wrote: what this run sends stays among them, and whoever reads the topic gets it; "+
				"to leave it alone, give the script a topic of its own, such as %s (--only-new-topics refuses such a run)", name, ownTopic(name))
		}
		if origins[name] == foreign || origins[name] == empty {
			occupied = append(occupied, name)
		}
	}
	if fx.opts.OnlyNewTopics && len(occupied) > 0 {
		return fmt.Errorf("%w: nothing was sent, as --only-new-topics is given and these were there already, made by no run: %s; give the script topics of its own, such as %s",
			ErrOccupied, strings.Join(occupied, ", "), ownTopic(occupied[0]))
	}
	return nil
}

// ownTopic is a name that no application has.
func ownTopic(name string) string {
	if strings.HasPrefix(name, "loadscript-") {
		return name + "-2"
	}
	return "loadscript-" + name
}

// origins tells where what the topics hold comes from.
func (fx *fixtures) origins(ctx context.Context, names []string) (map[string]origin, error) {
	origins := map[string]origin{}
	if len(names) == 0 {
		return origins, nil // without names all topics are listed
	}
	details, err := fx.admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	made := map[string]bool{}
	if others, err := fx.neighbours.list(ctx); err == nil { // else the records must tell
		for _, g := range others {
			for topic, e := range g.topics {
				made[topic] = made[topic] || e.Made
			}
		}
	}
	var old []string
	for _, name := range names {
		d, there := details[name]
		switch {
		case !there || errors.Is(d.Err, kerr.UnknownTopicOrPartition):
		case made[name]:
			origins[name] = ofRuns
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
	heads, tails := samples(starts, ends)
	for _, name := range old {
		origins[name] = empty
		if len(heads[name]) > 0 {
			origins[name] = ofRuns
		}
	}
	for _, part := range []map[string]map[int32]kgo.Offset{heads, tails} {
		for name, own := range wrote(ctx, fx.opts, part) {
			if !own {
				origins[name] = foreign
				delete(tails, name)
			}
		}
	}
	return origins, nil
}

// samples chooses where to look: at the first and at the last records of some partitions that hold any.
func samples(starts, ends kadm.ListedOffsets) (heads, tails map[string]map[int32]kgo.Offset) {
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
		for i := range min(len(filled), sampled) {
			p := filled[i*len(filled)/min(len(filled), sampled)]
			start, _ := starts.Lookup(topic, p)
			heads[topic][p] = kgo.NewOffset().At(start.Offset)
			tails[topic][p] = kgo.NewOffset().At(max(start.Offset, partitions[p].Offset-sampledTail))
		}
	}
	return heads, tails
}

// wrote says of each topic whether runs wrote the records found from the given offsets on. A topic that shows none counts as somebody else's.
func wrote(ctx context.Context, opts Options, from map[string]map[int32]kgo.Offset) map[string]bool {
	own := map[string]bool{}
	left := 0
	for topic, partitions := range from {
		own[topic] = false
		left += len(partitions)
	}
	if left == 0 {
		return own
	}
	client, err := kgo.NewClient(append(clientOpts(opts, "look"), kgo.ConsumePartitions(from), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchMaxPartitionBytes(64<<10), kgo.FetchMaxBytes(4<<20), kgo.KeepControlRecords())...)
	if err != nil {
		return own
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, sampleLimit)
	defer cancel()
	seen, strange := map[string]map[int32]bool{}, map[string]bool{}
	for left > 0 && ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		rest(client, fetches) // another run may have deleted the topic
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 || seen[p.Topic][p.Partition] {
				return
			}
			if seen[p.Topic] == nil {
				seen[p.Topic] = map[int32]bool{}
			}
			seen[p.Topic][p.Partition] = true
			left--
			for _, r := range p.Records {
				if r.Attrs.IsControl() {
					continue
				}
				_, condition := gen.Decode(r.Key, r.Value, stampHeader(r))
				strange[p.Topic] = strange[p.Topic] || condition == gen.Unknown
			}
		})
	}
	for topic := range own {
		own[topic] = len(seen[topic]) > 0 && !strange[topic]
	}
	return own
}
