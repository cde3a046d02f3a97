package drive

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Fixtures are what scenarios need on the cluster: they are created, and what the run created is removed (D5). On a cluster that others use the
// run keeps out of their way: groups.go, survey.go, and of other runs': register.go.
type Fixtures struct {
	admin       *kadm.Client
	opts        Options
	interrupted func() bool
	notices     *notices
	otherRuns   *otherRuns
	topics      *topics
	Groups      *Groups
	warnings    map[string]string // what to know about topics that hold what no run wrote
}

func newFixtures(admin *kadm.Client, opts Options, brokers int) *Fixtures {
	fx := &Fixtures{
		admin: admin, opts: opts, interrupted: func() bool { return false }, notices: &notices{note: opts.Note, shown: map[string]bool{}},
		otherRuns: &otherRuns{registry: NewRegistry(admin, opts.Segment.RegistryID(opts.RunID, opts.Segment.Index)), dedicated: opts.Dedicated},
		topics:    &topics{admin: admin, brokers: brokers, created: map[string]bool{}, used: map[string]bool{}, replication: map[string]int{}, partitions: map[string]int{}},
		warnings:  map[string]string{},
	}
	fx.Groups = &Groups{admin: admin, opts: opts, notices: fx.notices, otherRuns: fx.otherRuns, topics: fx.topics, names: map[string]string{}, created: map[string]bool{}}
	return fx
}

// registerTopics records in the registry which topics the scenario uses.
func (fx *Fixtures) registerTopics(ctx context.Context, sc *plan.Scenario) {
	fx.otherRuns.update(ctx, func(mine map[string]Entry) {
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
