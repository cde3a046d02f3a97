package cluster

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/tools/testenv"
)

// dropCapability rewrites the registrations of some brokers as a controller of an earlier release would have stored them,
// had those brokers lacked a capability. It returns when all nodes have applied that.
func dropCapability(t *testing.T, nodes []*node, ids ...int32) {
	t.Helper()
	testenv.Eventually(t, "the controller stores the registrations", func() bool {
		return nil == activeController(nodes).store.Decide(t.Context(), func(i *meta.Image) (changes []meta.Change, _ error) {
			for _, id := range ids {
				b := *i.Registered[id]
				b.Features = meta.SupportedFeatures()
				delete(b.Features, "streambus.retry.checks")
				changes = append(changes, meta.RegisterBroker(b), meta.ChangeBroker(id, false, false))
			}
			return changes, nil
		})
	})
	for _, n := range nodes {
		n.until("it has the registrations", func(i *meta.Image) bool { return i.Registered[ids[0]].CheckRelease() != nil })
	}
}

func TestRunningOldReleaseKeepsBrokersOut(t *testing.T) {
	t.Parallel()
	nodes := startVoters(t, nil)
	old := activeController(nodes)
	current := nodes[old.id%3]
	dropCapability(t, nodes, old.id)
	if err := <-current.c.Lifecycle.Evicted(); !errors.Is(err, meta.ErrOldRelease) {
		t.Errorf("the running broker is evicted with %v", err)
	}

	current.stop()
	current.begin()
	if err := current.c.Open(t.Context()); !errors.Is(err, meta.ErrOldRelease) {
		t.Errorf("its next start returns %v", err)
	}
}

// The registrations of a cluster that was stopped for the upgrade are no obstacle, even if one broker stays down.
func TestStoppedOldClusterStarts(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	for _, n := range nodes {
		n.tune = shortTimeouts
	}
	startAll(nodes...)
	allVote(nodes)
	dropCapability(t, nodes, 1, 2, 3)
	stopAll(nodes...)

	upgraded := nodes[:2]
	startAll(upgraded...)
	defer stopAll(upgraded...)
	for _, n := range upgraded {
		if err := n.c.Lifecycle.CheckReleases(t.Context()); err != nil {
			t.Errorf("broker %d: %v", n.id, err)
		}
	}
}
