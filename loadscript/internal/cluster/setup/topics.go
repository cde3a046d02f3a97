package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// partitionsPerRequest limits how many partitions one request creates. A broker may serve nothing else meanwhile, and
// it completes a request even after the client gives up. A large topic therefore grows in steps, so that a cancelled
// run leaves nothing that appears later.
const partitionsPerRequest = 200

// ErrMismatch means that the cluster is reachable, but lacks or refuses a topic, partition or feature that the script
// requires.
var ErrMismatch = errors.New("the script does not fit the cluster")

// definitionErrors are the responses of a broker that refuses a topic as the script defines it.
var definitionErrors = []error{kerr.InvalidConfig, kerr.InvalidReplicationFactor, kerr.InvalidPartitions,
	kerr.InvalidReplicaAssignment, kerr.InvalidTopicException, kerr.InvalidRequest, kerr.PolicyViolation}

// topics creates and tracks the topics that scenarios use.
type topics struct {
	admin       *kadm.Client
	brokers     int
	created     map[string]bool // created by this run and not yet deleted
	used        map[string]bool // used since the last cleanup; true if the script keeps the topic
	replication map[string]int  // replication factor by topic
	partitions  map[string]int  // partition count by topic

	added map[string][]plan.AddedSetting // by topic
}

// provision ensures that the scenario's topics exist. The output topic of a processing flow gets as many partitions as
// its input, unless the script sets a count.
func (ts *topics) provision(ctx *IdleContext, sc *plan.Scenario) ([]plan.Topic, error) {
	var first []plan.Topic
	list := sc.Topics()
	for _, t := range list {
		if !sc.Processed(t.Name) {
			first = append(first, t)
		}
	}
	if err := ts.ensure(ctx, first); err != nil {
		return nil, err
	}
	for _, f := range sc.Processes() {
		i := slices.IndexFunc(list, func(t plan.Topic) bool { return t.Name == f.Process.To.Name })
		from, to := ts.partitions[f.Topic.Name], &list[i]
		to.Partitions = cmp.Or(to.Partitions, from)
		if err := ts.ensure(ctx, list[i:i+1]); err != nil {
			return nil, err
		}
		if have := ts.partitions[to.Name]; have < from {
			return nil, fmt.Errorf("%w: topic %s has %s but %s has %d, and a processed record keeps its partition number: use another output topic, or add partitions to it",
				ErrMismatch, to.Name, text.Plural(have, "partition"), f.Topic.Name, from)
		}
	}
	return list, nil
}

// ensure creates the missing topics and waits until every partition has a leader.
func (ts *topics) ensure(ctx *IdleContext, list []plan.Topic) error {
	if len(list) == 0 {
		return nil // an empty list would request all topics
	}
	names := make([]string, len(list))
	for i, t := range list {
		names[i] = t.Name
		ts.used[t.Name] = t.Keep
	}
	details, err := ts.admin.ListTopics(ctx, names...)
	if err != nil {
		return fmt.Errorf("%w: listing %s: %w", kclient.ErrUnreachable, topicsNamed(names), err)
	}
	var missing []plan.Topic
	total, done := 0, 0
	for _, t := range list {
		if d, ok := details[t.Name]; !ok || errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			missing = append(missing, ts.withAddedSettings(t))
			total += max(t.Partitions, 1)
		}
	}
	created := func(partitions int) {
		done += partitions
		ctx.Progress(done, total, "partitions are created")
	}
	for len(missing) > 0 {
		n := batchSize(missing)
		if err := ts.create(ctx, missing[:n], created); err != nil {
			return err
		}
		missing = missing[n:]
	}
	return ts.awaitLeaders(ctx, list, names)
}

// withAddedSettings returns a topic as the run creates it.
func (ts *topics) withAddedSettings(t plan.Topic) plan.Topic {
	for _, setting := range ts.added[t.Name] {
		t.Config = append(slices.Clip(t.Config), setting.Config)
	}
	return t
}

func topicsNamed(names []string) string {
	if len(names) == 1 {
		return "topic " + names[0]
	}
	return fmt.Sprintf("%d topics starting with %s", len(names), names[0])
}

// batchSize returns how many topics from the front of list one request can create.
func batchSize(list []plan.Topic) int {
	first, partitions := list[0], 0
	for i, t := range list {
		partitions += max(t.Partitions, 1)
		same := t.Partitions == first.Partitions && t.Replication == first.Replication &&
			t.MinInsync == first.MinInsync && slices.Equal(t.Config, first.Config)
		if i > 0 && (!same || partitions > partitionsPerRequest) {
			return i
		}
	}
	return len(list)
}

// create creates topics that have the same configuration, and calls progress as partitions are created.
func (ts *topics) create(ctx context.Context, list []plan.Topic, progress func(partitions int)) error {
	t := list[0]
	partitions, replication := int32(t.Partitions), int16(t.Replication)
	if partitions == 0 {
		partitions = -1
	}
	if replication == 0 {
		replication = int16(min(3, max(ts.brokers, 1)))
	}
	configs := map[string]*string{}
	for _, c := range t.Config {
		configs[c.Name] = kadm.StringPtr(c.Value)
	}
	if t.MinInsync > 0 {
		configs["min.insync.replicas"] = kadm.StringPtr(fmt.Sprint(t.MinInsync))
	}
	names := make([]string, len(list))
	for i := range list {
		names[i] = list[i].Name
	}
	failed := func(name string, err error, message string) error {
		kind := kclient.ErrUnreachable
		if slices.ContainsFunc(definitionErrors, func(e error) bool { return errors.Is(err, e) }) {
			kind = ErrMismatch
		}
		count := "the default number of partitions"
		if t.Partitions > 0 {
			count = text.Plural(t.Partitions, "partition")
		}
		return fmt.Errorf("%w: creating topic %s with %s and replication = %d on %s: %w %s", kind, name, count, replication,
			text.Plural(ts.brokers, "broker"), err, message)
	}
	responses, err := ts.admin.CreateTopics(ctx, min(partitions, partitionsPerRequest), replication, configs, names...)
	if err != nil {
		for _, name := range names { // without a response, the topics may exist anyway
			ts.created[name] = true
		}
		return failed(names[0], err, "")
	}
	var rejected error
	for _, name := range names {
		switch r := responses[name]; {
		case r.Err == nil:
			ts.created[name] = true
		case !errors.Is(r.Err, kerr.TopicAlreadyExists): // otherwise another client created it first and owns it
			rejected = errors.Join(rejected, failed(name, r.Err, r.ErrMessage))
		}
	}
	if rejected != nil {
		return rejected
	}
	progress(len(list) * min(max(t.Partitions, 1), partitionsPerRequest))
	if !ts.created[t.Name] {
		return nil
	}
	for have := partitionsPerRequest; have < t.Partitions; { // batchSize puts such a topic in a request of its own
		next := min(have+partitionsPerRequest, t.Partitions)
		grown, err := ts.admin.UpdatePartitions(ctx, next, t.Name)
		if err = cmp.Or(err, grown[t.Name].Err); err != nil {
			return failed(t.Name, err, grown[t.Name].ErrMessage)
		}
		progress(next - have)
		have = next
	}
	return nil
}

// awaitLeaders waits until all partitions exist and have a leader, and records their number.
func (ts *topics) awaitLeaders(ctx *IdleContext, list []plan.Topic, names []string) error {
	most := 0
	for pause := kclient.MinBackoff; ; pause = kclient.NextBackoff(pause) {
		details, err := ts.admin.ListTopics(ctx, names...)
		led, all, waiting := 0, 0, names[0]
		ready := err == nil
		for _, t := range list {
			d := details[t.Name]
			want := max(len(d.Partitions), 1)
			if ts.created[t.Name] { // a broker's metadata may list only some of them yet
				want = max(want, t.Partitions)
			}
			n := 0
			for _, p := range d.Partitions {
				if p.Err == nil && p.Leader >= 0 {
					n++
				}
			}
			if ready && (n < want || d.Err != nil) {
				ready, waiting, err = false, t.Name, d.Err
			}
			led, all = led+n, all+want
			ts.replication[t.Name], ts.partitions[t.Name] = d.Partitions.NumReplicas(), len(d.Partitions)
		}
		if ready {
			return nil
		}
		if led > most {
			most = led
			ctx.Progress(led, all, "partitions have a leader")
		}
		if pace.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%w: topic %s has partitions without a leader (%w)", kclient.ErrUnreachable, waiting, cmp.Or(err, ctx.Err()))
		}
	}
}

// endOffsets returns the end offset of each partition before the load.
func (ts *topics) endOffsets(ctx *IdleContext, list []plan.Topic) (map[string][]int64, error) {
	if len(list) == 0 {
		return nil, nil // an empty list would request all topics
	}
	topics, all, most := map[string]int32{}, 0, 0
	for _, t := range list {
		topics[t.Name] = int32(ts.partitions[t.Name])
		all += ts.partitions[t.Name]
	}
	found, err := kclient.ListOffsets(ctx, ts.admin.ListEndOffsets, topics, func(known int) {
		if known > most {
			most = known
			ctx.Progress(known, all, "partitions are ready")
		}
	})
	if err != nil {
		return nil, fmt.Errorf("%w: listing the offsets of %s: %w", kclient.ErrUnreachable,
			topicsNamed(slices.Sorted(maps.Keys(topics))), err)
	}
	return found, nil
}

// checkReadable checks, before anything is sent, that the run may read the topics back. A cluster that does not report
// authorized operations passes.
func checkReadable(ctx context.Context, admin *kadm.Client, names []string) error {
	details, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return fmt.Errorf("%w: checking read access to %s: %w", kclient.ErrUnreachable, topicsNamed(names), err)
	}
	for _, name := range names {
		if may := details[name].AuthorizedOperations; len(may) > 0 && !slices.Contains(may, kmsg.ACLOperationRead) {
			return fmt.Errorf("%w: ACLs do not let this run read topic %s", kclient.ErrUnreadable, name)
		}
	}
	return nil
}
