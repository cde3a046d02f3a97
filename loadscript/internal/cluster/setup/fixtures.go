package setup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// Options configures Fixtures.
type Options struct {
	Client        kclient.Config
	RunID         uint64
	Segment       workload.Segment
	Dedicated     bool          // the cluster has no other users, so nothing needs protection
	OnlyNewTopics bool          // Inspect fails with ErrOccupied on topics that no run created or filled
	Grace         time.Duration // raises the cleanup timeout if it is longer

	Note        func(format string, a ...any) // shows a message to the user
	Interrupted func() bool                   // reports whether cleanup should stop waiting for other runs
	BrokerDied  func() bool                   // reports whether cleanup is pointless

	// Sampled receives the records of other producers that Inspect reads. It may be nil.
	Sampled func(*kgo.Record)
	// RetryUnread makes Inspect retry the topics that it could not read, until its context ends.
	RetryUnread bool
}

// Existing describes a topic that was there before the run.
type Existing struct {
	Partitions int32
	// Unread says why a partition could not be sampled. It is nil if another one had records that no run wrote.
	Unread error
}

// Fixtures manages the topics and groups that a run needs on the cluster. The caller calls Inspect once, then Topics
// and Claim before each scenario and Release after it, and finally Close. These calls must not overlap.
type Fixtures struct {
	Groups *Groups
	// Existing holds the topics to write to that Inspect has found.
	Existing map[string]Existing

	admin     *kadm.Client
	opts      Options
	notices   *notices
	otherRuns *otherRuns
	topics    *topics
	warnings  map[string]string // by topic, for those that hold foreign records
}

// Open returns the fixtures of a run on a cluster with the given number of brokers. On a shared cluster it starts the
// run's heartbeat in the run list. The caller must call Close.
func Open(ctx context.Context, client *kgo.Client, admin *kadm.Client, opts Options, brokers int) *Fixtures {
	fx := newFixtures(client, admin, opts, brokers)
	if !opts.Dedicated {
		fx.otherRuns.runs.StartHeartbeat(ctx)
	}
	return fx
}

func newFixtures(client *kgo.Client, admin *kadm.Client, opts Options, brokers int) *Fixtures {
	id := opts.Segment.DiscoveryID(opts.RunID, opts.Segment.Index)
	fx := &Fixtures{
		admin: admin, opts: opts, warnings: map[string]string{}, Existing: map[string]Existing{},
		notices:   &notices{note: opts.Note, shown: map[string]bool{}},
		otherRuns: &otherRuns{runs: rundiscovery.New(admin, id), dedicated: opts.Dedicated},
		topics: &topics{
			admin: admin, brokers: brokers, created: map[string]bool{}, used: map[string]bool{},
			replication: map[string]int{}, partitions: map[string]int{},
		},
	}
	fx.Groups = &Groups{
		client: client, admin: admin, opts: opts, notices: fx.notices, otherRuns: fx.otherRuns, topics: fx.topics,
		names: map[string]string{}, created: map[string]bool{}, configured: map[string][]plan.Config{},
	}
	return fx
}

// Inspect checks the topics that the plan writes to before anything is sent, and warns of foreign records in them.
func (fx *Fixtures) Inspect(ctx context.Context, p *plan.Plan) error {
	fx.topics.added = p.AddedSettings()
	if err := fx.inspect(ctx, p); err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(fx.warnings)) {
		fx.notices.show(fx.warnings[topic])
	}
	return nil
}

// Topic is a topic that is ready for load.
type Topic struct {
	Plan        plan.Topic
	Partitions  int32
	Replication int
	Created     bool              // by this run
	Settings    workload.Settings // the script's if the cluster does not report them
	EndOffsets  []int64           // before the load
}

// Topics creates the scenario's missing topics and waits until all have leaders. It also returns notes for the report
// on topics that already existed, and on settings that the run added.
func (fx *Fixtures) Topics(ctx *IdleContext, sc *plan.Scenario) (ready []Topic, notes []string, err error) {
	list, err := fx.topics.provision(ctx, sc)
	if err != nil {
		return nil, nil, err
	}
	ends, err := fx.topics.endOffsets(ctx, list)
	if err != nil {
		return nil, nil, err
	}
	names := slices.Sorted(maps.Keys(ends))
	if len(sc.Verify) > 0 && !fx.opts.Dedicated {
		if err := checkReadable(ctx, fx.admin, names); err != nil {
			return nil, nil, err
		}
	}
	settings := TopicSettings(ctx, fx.admin, names...)
	for _, t := range list {
		topic := Topic{
			Plan: t, Partitions: int32(fx.topics.partitions[t.Name]), Replication: fx.topics.replication[t.Name],
			Created: fx.topics.created[t.Name], Settings: settings[t.Name], EndOffsets: ends[t.Name],
		}
		if topic.Settings == nil {
			topic.Settings = scriptSettings(fx.topics.withAddedSettings(t))
		}
		ready = append(ready, topic)
		if topic.Created {
			for _, setting := range fx.topics.added[t.Name] {
				notes = append(notes, fmt.Sprintf("the run created topic %s with %s", t.Name, setting))
			}
		}
		if warning := fx.warnings[t.Name]; warning != "" {
			notes = append(notes, warning)
		}
		if diffs := differences(t, topic.Partitions, topic.Settings); !topic.Created && len(diffs) > 0 {
			notes = append(notes, fmt.Sprintf("topic %s already existed and differs from the script: %s", t.Name,
				strings.Join(diffs, "; ")))
		}
	}
	return ready, notes, nil
}

// Claim registers the scenario's topics and chooses its groups. It returns notes for the report.
func (fx *Fixtures) Claim(ctx context.Context, sc *plan.Scenario) (notes []string) {
	fx.registerTopics(ctx, sc)
	return fx.Groups.resolve(ctx, sc)
}

// Barrier returns the barrier at which the segments of a distributed run wait for each other.
func (fx *Fixtures) Barrier(sc *plan.Scenario) *rundiscovery.Barrier {
	return fx.otherRuns.runs.Barrier(fx.opts.Segment, fx.opts.RunID, sc.Topics()[0].Name)
}

// registerTopics records in the run list which topics the scenario uses.
func (fx *Fixtures) registerTopics(ctx context.Context, sc *plan.Scenario) {
	fx.otherRuns.update(ctx, func(mine map[string]rundiscovery.Entry) {
		for _, t := range sc.Topics() {
			e := mine[t.Name]
			e.Created, e.Released = fx.topics.created[t.Name] && !t.Keep, false
			mine[t.Name] = e
		}
	})
}

// notices shows each message to the user once.
type notices struct {
	note  func(format string, a ...any)
	shown map[string]bool
}

func (n *notices) show(text string) {
	if !n.shown[text] {
		n.shown[text] = true
		n.note("%s", text)
	}
}
