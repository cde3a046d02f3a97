package mirror

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startUnfinishedWork mirrors a topic t in which the groups g and jobs have processed one record. Two open transactions
// precede the next one.
func startUnfinishedWork(t *testing.T) (a, b *site) {
	testenv.Slow(t)
	t.Parallel()
	a, b = startSite(t), startSite(t, "group.initial.rebalance.delay.ms=0", "log.retention.check.interval.ms=20")
	a.create(nil, "t", "other")
	a.write("t", "processed")
	a.begin("x", "t", "open")
	a.begin("y", "t", "open")
	a.write("t", "next")
	a.commit("g", "t", 1)
	a.must(a.ResetShareOffsets(a.ctx, "jobs", []admin.OffsetReset{{Topic: "t", To: 1}}))
	b.catchUp(a)
	return a, b
}

func (s *site) wantResumes(topic string) {
	s.t.Helper()
	s.want(topic, "processed next")
	c := s.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer c.Close()
	if got := harness.ReadValues(s.t, c, 1); got[0] != "next" {
		s.t.Errorf("the group resumes with %q", got)
	}
	if got, err := s.Lags(s.ctx, "jobs"); !strings.Contains(fmt.Sprint(got), " "+topic+" 0 1 ") {
		s.t.Errorf("the share group has %v, %v", got, err)
	}
}

func TestGroupsResumeFromAMovedCopy(t *testing.T) {
	t.Parallel()
	for name, recreated := range map[string]bool{"moved for a new topic": true, "moved by the cutover": false} {
		t.Run(name, func(t *testing.T) {
			a, b := startUnfinishedWork(t)
			a.delete("t")
			if recreated {
				a.create(nil, "t")
			}
			b.takeOver(a)
			b.wantResumes(b.oldCopy("t"))
		})
	}
}

func TestOpenedCopyLosesNothing(t *testing.T) {
	a, b := startUnfinishedWork(t)
	a.delete("t")
	b.must(harness.AlterTopic(t, b.adm, "t", "retention.ms=1", "retention.bytes=1"))
	var table string
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, OpenDeleted: true,
		Report: func(checks []admin.MirrorCheck) { table = fmt.Sprint(checks) }})
	b.must(err)
	if !strings.Contains(table, "config set --topic t retention.ms=1`") {
		t.Errorf("the table does not say how to restore retention: %s", table)
	}
	b.wantSetting("t", "retention.ms", "-1")
	b.wantSetting("t", "retention.bytes", "-1")
	b.wantSetting("other", "retention.ms", fmt.Sprint((7 * 24 * time.Hour).Milliseconds()))
	b.wantResumes("t")
}

func TestCopyOpenedBySettingLosesNothing(t *testing.T) {
	a, b := startUnfinishedWork(t)
	a.delete("t")
	a.delete("other")
	b.must(harness.AlterTopic(t, b.adm, "t", "retention.ms=1", "retention.bytes=1"))
	a.create(nil, "live")
	b.catchUp(a)
	b.must(harness.AlterTopic(t, b.adm, "t", "mirror.enable=false"))
	b.wantSetting("t", "retention.ms", "-1")
	b.wantSetting("t", "retention.bytes", "-1")
	b.wantSetting("live", "retention.ms", "604800000")
	b.wantResumes("t")

	// A later process still knows the limit that the mirror has removed.
	var table string
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, Topics: []string{"other"},
		Report: func(checks []admin.MirrorCheck) { table = fmt.Sprint(checks) }})
	if err != nil || !strings.Contains(table, "config set --topic other retention.ms=604800000`") {
		t.Errorf("the table does not say how to restore retention: %s, %v", table, err)
	}
}

func hasKey(request string, key kmsg.Key) bool {
	return len(request) >= 6 && kmsg.Key(binary.BigEndian.Uint16([]byte(request[4:6]))) == key
}

// The topic is deleted after a round has seen it, and before the round reads its offsets.
func TestDeletionDuringARoundKeepsOffsets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "t", "other")
	remove := sync.OnceFunc(func() {
		a.delete("t")
		testenv.Eventually(t, "the source has dropped the offset", func() bool { return a.offset("g", "t") < 0 })
	})
	source := a.intercepted(func(request string) bool {
		if hasKey(request, kmsg.OffsetFetch) {
			remove()
		}
		return true
	})
	var renewed atomic.Bool
	target := b.intercepted(func(request string) bool {
		renewed.CompareAndSwap(false, hasKey(request, kmsg.OffsetCommit))
		return true
	})
	b.must(target.Mirror(b.ctx, source, admin.MirrorOptions{Until: true}))
	if got := b.offset("g", "t"); got != 1 || !renewed.Load() {
		t.Errorf("the copy's offset is %d; renewed: %t", got, renewed.Load())
	}
}

func TestStoppedCopyHasNoRetention(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startSite(t, openACLs...), startSite(t)
	topics := []string{"listed", "named", "resumed"}
	a.create(map[string]string{"retention.bytes": "1000000"}, append(topics, "live")...)
	b.catchUp(a)
	stop := func(topic string, selection ...string) admin.ACL {
		acl := a.hide("TOPIC", topic)
		wantError(t, b.Mirror(b.ctx, a.Client, admin.MirrorOptions{Until: true, Topics: selection}), topic)
		b.wantSetting(topic, "retention.ms", "-1")
		b.wantSetting(topic, "retention.bytes", "-1")
		return acl
	}
	_, err := a.DeleteACLs(a.ctx, stop("resumed"))
	a.must(err)
	b.catchUp(a)
	b.wantSetting("resumed", "retention.ms", "604800000")
	b.wantSetting("resumed", "retention.bytes", "1000000")

	stop("named", "named")
	stop("listed")
	b.must(harness.AlterTopic(t, b.adm, "listed", "mirror.enable=false"))
	b.wantSetting("listed", "retention.ms", "-1")
	b.wantSetting("live", "retention.ms", "604800000")
}

func TestCopyThatACutoverLeavesClosedHasNoRetention(t *testing.T) {
	a, b := startUnfinishedWork(t)
	a.delete("t")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	b.must(err)
	b.wantSetting("t", "retention.ms", "-1")
}
