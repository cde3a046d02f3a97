package mirror

import (
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// No waiver makes a forced cutover succeed without records that the source has delivered.
func TestTargetRefusesTheLastRecords(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.setACL("ALLOW", "*", "ALL", "TOPIC", "*")
	b.catchUp(a)
	a.write("app-1", "last")
	b.setACL("DENY", "ANONYMOUS", "WRITE", "TOPIC", "app-1")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, Waive: []string{"access", "topic", "partition"}})
	wantError(t, err, "lacks the source's records from offset 0")
}

// The same holds if the target's error is retriable, and lasts until the source is lost.
func TestTargetLacksReplicasForTheLastRecords(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir).StartAll()
	a, b := startSite(t), newSite(t, c.Brokers[0].Endpoint, c.Brokers[1].Endpoint)
	a.create(nil, "t")
	b.catchUp(a)
	harness.Reassign(t, b.adm, "t", 1, 3)
	b.must(c.Brokers[0].AlterTopic("t", "min.insync.replicas=2"))
	c.Brokers[2].Stop()
	a.write("t", "last")
	err := b.forceUntil(a, "NOT_ENOUGH_REPLICAS", nil)
	wantError(t, err, "lacks the source's records from offset 0")
	wantError(t, err, "NOT_ENOUGH_REPLICAS")
}

// forceUntil forces a cutover from a source that is lost once a note contains a text, so that no timeout has to pass.
func (s *site) forceUntil(source *site, note string, observe func(admin.MirrorStatus)) error {
	var severed atomic.Bool
	o := atNote(note, func() { severed.Store(true) })
	o.Force, o.Observe = true, observe
	_, err := s.Cutover(s.ctx, source.intercepted(func(string) bool { return !severed.Load() }), o)
	return err
}
