package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// current reports whether a mirror is ready, and follows a number of topics.
func current(s admin.MirrorStatus, topics int) bool {
	return len(s.Topics) == topics && len(s.Differences) == 0 && !s.OffsetsCaughtUp.IsZero() &&
		!slices.ContainsFunc(s.Topics, func(r admin.MirrorRow) bool { return r.CaughtUp.IsZero() || r.Error != "" })
}

// oldCopy returns the topic into which a topic was set aside, or "".
func (s *site) oldCopy(topic string) string {
	all, err := kadm.NewClient(s.client()).ListTopics(s.ctx)
	s.must(err)
	for name := range all {
		if strings.HasPrefix(name, "__streambus_mirror_old."+topic+".") {
			return name
		}
	}
	return ""
}

func (s *site) wantSetting(topic, key, want string) {
	s.t.Helper()
	if got, err := s.Settings(s.ctx, admin.Resource{Topic: topic}, true, key); err != nil || got[0].Value != want {
		s.t.Errorf("%s has %+v, %v; want %s", topic, got, err, want)
	}
}

// startMirroredSites starts two clusters with openACLs. The second mirrors topics that have the record "old", and group g.
func startMirroredSites(t *testing.T, topics ...string) (a, b *site) {
	a, b = startSite(t, openACLs...), startSite(t, openACLs...)
	a.create(nil, topics...)
	for _, topic := range topics {
		a.write(topic, "old")
		a.commit("g", topic, 1)
	}
	b.catchUp(a)
	return a, b
}

func TestStandbyFollowsTopicChanges(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	topics := []string{"deleted", "recreated", "grown"}
	for name, selected := range map[string][]string{"all topics": nil, "named topics": topics} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startMirroredSites(t, topics...)
			o := admin.MirrorOptions{Topics: selected}
			status, _ := b.followWith(a, o)
			testenv.Eventually(t, "the mirror is ready", func() bool { return current(status(), 3) })
			own := b.setACL("ALLOW", "ANONYMOUS", "ALL", "TOPIC", "deleted")
			a.delete("deleted")
			a.delete("recreated")
			a.create(nil, "recreated")
			a.write("recreated", "new", "newer")
			a.commit("g", "recreated", 2)
			_, err := a.adm.UpdatePartitions(a.ctx, 2, "grown")
			a.must(err)
			testenv.Eventually(t, "the mirror is ready again", func() bool {
				s := status()
				return current(s, 2) && s.DeletedTopics == 2 && s.Topics[0].Partitions == 2 && b.offset("g", "recreated") == 2
			})
			b.want("deleted", "old")
			if done, err := b.SwitchMirror(b.ctx, a.Client, o); err != nil || len(done) != 2 {
				t.Fatalf("switched %v: %v", done, err)
			}
			b.want("recreated", "new newer")
			b.want(b.oldCopy("recreated"), "old")
			own.Name = b.oldCopy("deleted")
			b.want(own.Name, "old")
			if acls, err := b.ACLs(b.ctx, own); err != nil || len(acls) != 1 {
				t.Errorf("the old copy is open to everyone: %v, %v", acls, err)
			}
			status, _ = a.followWith(b, o)
			testenv.Eventually(t, "the former primary follows", func() bool { return current(status(), 2) })
			o.Force = true
			_, err = a.Cutover(a.ctx, startSite(t).Client, o)
			a.must(err)
			b.send(b.client(kgo.AllowAutoTopicCreation()), "deleted", "again")
			b.want("deleted", "again")
		})
	}
}

// shortenRetention lets the copies of topics expire although their source has only one broker.
func (s *site) shortenRetention(topics ...string) {
	for _, topic := range topics {
		_, err := s.AlterSettings(s.ctx, admin.Resource{Topic: topic}, map[string]string{"retention.ms": "1"}, nil, false)
		s.must(err)
	}
}

// stateOf returns the last value in the mirror's state whose key has a suffix, or nil.
func (s *site) stateOf(suffix string) (value []byte) {
	for _, r := range s.committed(stateTopic) {
		if strings.HasSuffix(string(r.Key), suffix) {
			value = r.Value
		}
	}
	return value
}

const stateTopic = "__streambus_mirror_state"

// backdate makes the state say that a topic's copy was due years ago, after a week, and that mirrors have reported it for a time.
func (s *site) backdate(topic string, reported time.Duration) {
	const at = `"2020-01-01T00:00:00Z"`
	key := fmt.Sprintf(`{"kind":"topic","name":%q}`, topic)
	value := regexp.MustCompile(`"at":"[^"]*","kept_until":"[^"]*"`).ReplaceAllString(string(s.stateOf(key)), `"at":`+at+`,"kept_until":"2020-01-08T00:00:00Z"`)
	s.must(s.client(kgo.DefaultProduceTopic(stateTopic)).ProduceSync(s.ctx, kgo.KeyStringRecord(key, value),
		kgo.KeyStringRecord(fmt.Sprintf(`{"kind":"reported","name":%s,"topic":%q}`, at, topic), fmt.Sprint(int64(reported)))).FirstErr())
}

func TestDeletedCopiesExpire(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	topics := []string{"deleted", "recreated", "in-use", "retained", "retained-too"}
	a, b := startMirroredSites(t, topics...)
	b.commit("local", "in-use", 1)
	for _, topic := range topics {
		a.delete(topic)
	}
	b.shortenRetention("deleted", "recreated", "in-use")
	a.create(nil, "recreated", "retained-too")
	status, _ := b.followWith(a, admin.MirrorOptions{KeepDeleted: time.Millisecond})
	testenv.Eventually(t, "the copies expire", func() bool { return current(status(), 2) && !b.has("deleted") && b.oldCopy("recreated") == "" })
	if !b.has("retained") || b.oldCopy("retained-too") == "" {
		t.Fatal("a copy has expired on the word of one broker")
	}
	b.want("in-use", "old")
	b.delete(b.oldCopy("retained-too"))
	testenv.Eventually(t, "the mirror counts only the remaining copies", func() bool { return status().DeletedTopics == 2 })
	if b.stateOf(`Z","topic":"in-use"}`) == nil {
		t.Error("a restart would forget for how long a copy was reported")
	}
}

// The mirror and the target share a clock, which was slow at the deletion or has jumped since.
func TestWrongDateExpiresNoCopy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "recent", "due", "t")
	a.delete("recent")
	a.delete("due")
	b.catchUp(a)
	b.backdate("recent", time.Hour)
	b.backdate("due", admin.DefaultKeepDeleted+time.Hour)
	b.catchUp(a)
	if !b.has("recent") || b.has("due") {
		t.Errorf("the target has the recent copy: %t, and the one that is due: %t", b.has("recent"), b.has("due"))
	}
}

func TestHiddenTopicIsNotDeleted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "hidden", "t")
	a.hide("TOPIC", "hidden")
	o := admin.MirrorOptions{Until: true, KeepDeleted: time.Millisecond, Waive: []string{"access"}}
	wantError(t, b.Mirror(b.ctx, a.Client, o), "needs DESCRIBE on topic hidden")
	b.want("hidden", "old")
}

// A failover leaves a deleted topic closed, and the former primary can still follow.
func TestFailoverAfterADeletion(t *testing.T) {
	t.Parallel()
	a, b := startMirroredSites(t, "deleted", "t")
	a.delete("deleted")
	b.catchUp(a)
	b.forceTakeOver(lost(t))
	b.wantFenced("deleted")
	a.wantReverse(b, admin.ReverseOptions{}, "t kept 0/0/0")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, Topics: []string{"deleted"}})
	b.must(err)
	b.write("deleted", "new")
	b.want("deleted", "old new")
}

func TestDeletedCopyStaysUntilTheCutover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "deleted", "t")
	a.delete("deleted")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	b.must(err)
	_, err = b.SwitchMirror(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	b.must(err)
	_, err = b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Topics: []string{"deleted", "t", "typo"}})
	wantError(t, err, "no topic was cut over")
	done, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, OpenDeleted: true})
	if err != nil || len(done) != 2 || b.offset("g", "deleted") != 1 {
		t.Fatalf("cut over %v: %v; the group is at %d", done, err, b.offset("g", "deleted"))
	}
	b.want("deleted", "old")
}

func TestRehearsalKeepsRecords(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rehearsal := admin.MirrorOptions{Rehearse: true}
	a, b := startMirroredSites(t, "recreated", "trimmed")
	var start kadm.Offsets
	start.AddOffset("trimmed", 0, 1, -1)
	_, err := a.adm.DeleteRecords(a.ctx, start)
	a.must(err)
	_, err = b.Cutover(b.ctx, a.Client, rehearsal)
	b.must(err)
	b.want("trimmed", "old")

	a.delete("recreated")
	a.create(nil, "recreated")
	a.write("recreated", "new")
	_, err = b.Cutover(b.ctx, a.Client, rehearsal)
	wantError(t, err, "rehearse again")
	_, err = b.SwitchMirror(b.ctx, a.Client, rehearsal)
	wantError(t, err, "rehearse again")
	b.want("recreated", "old")
	_, err = b.SwitchMirror(b.ctx, a.Client, standbyOptions)
	b.must(err)
	b.want("recreated", "new")
	b.want("trimmed", "")

	a, b = startStaleCopy(t)
	_, err = b.Cutover(b.ctx, a.Client, rehearsal)
	wantError(t, err, "t-0")
	b.want("t", "deleted last")
}

func TestLongerKeepDeletedBindsOtherMirrors(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startMirroredSites(t, "deleted", "t")
	a.delete("deleted")
	b.shortenRetention("deleted")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true, KeepDeleted: time.Nanosecond})
	b.must(err)
	status, stop := b.followWith(a, admin.MirrorOptions{KeepDeleted: time.Hour})
	testenv.Eventually(t, "the mirror is ready", func() bool { return current(status(), 1) })
	stop()
	b.must(b.Mirror(b.ctx, a.Client, admin.MirrorOptions{Until: true, KeepDeleted: time.Nanosecond}))
	if !b.has("deleted") {
		t.Error("the copy has expired")
	}
}

func TestDeletionIsTheDisaster(t *testing.T) {
	t.Parallel()
	a, b := startMirroredSites(t, "t", "u")
	for _, topic := range []string{"t", "u"} {
		a.delete(topic)
	}
	// Each run is one round, and the later ones find the time passed.
	for range 3 {
		wantError(t, b.Mirror(b.ctx, a.Client, admin.MirrorOptions{Until: true, KeepDeleted: time.Nanosecond}), "--open-deleted")
		b.backdate("t", 2*admin.DefaultKeepDeleted)
	}
	for _, force := range []bool{false, true} {
		_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: force})
		wantError(t, err, "--open-deleted")
	}
	done, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, OpenDeleted: true})
	if err != nil || len(done) != 2 || b.offset("g", "t") != 1 {
		t.Fatalf("cut over %v: %v; the group is at %d", done, err, b.offset("g", "t"))
	}
	b.write("t", "new")
	b.want("t", "old new")
}

func TestExclusionFromBucketsFollows(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const key = "remote.storage.enable"
	a, b := startSite(t), startSite(t, "remote.storage.url="+t.TempDir(), "remote.upload.interval.ms=1000")
	a.create(map[string]string{key: "false"}, "cards", "deleted", "lifted")
	a.create(nil, "ordinary")
	a.write("ordinary", "uploaded")
	b.catchUp(a)
	b.wantSetting("lifted", key, "false")
	a.delete("deleted")
	_, err := a.AlterSettings(a.ctx, admin.Resource{Topic: "lifted"}, nil, []string{key}, false)
	a.must(err)
	_, err = b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Topics: []string{"deleted", "lifted"}})
	b.must(err)
	for topic, want := range map[string]string{"cards": "false", b.oldCopy("deleted"): "false", "lifted": "true", "ordinary": "true"} {
		b.wantSetting(topic, key, want)
	}

	// The mirror deletes no uploaded record on its own authority.
	exclude := func(s *site, dryRun bool) error {
		_, err := s.AlterSettings(s.ctx, admin.Resource{Topic: "ordinary"}, map[string]string{key: "false"}, nil, dryRun)
		return err
	}
	testenv.Eventually(t, "the record is in the bucket", func() bool { return exclude(b, true) != nil })
	a.must(exclude(a, false))
	a.write("ordinary", "secret")
	_, err = b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	wantError(t, err, "ordinary/"+key)
	b.want("ordinary", "uploaded")
}

func TestRoleACLsAreReported(t *testing.T) {
	t.Parallel()
	a, b := startOpenSites(t)
	role := a.setACL("ALLOW", "*", "ALL", "TOPIC", "app-1")
	role.Principal = "RedpandaRole:readers"
	_, err := a.CreateACLs(a.ctx, []admin.ACL{role})
	a.must(err)
	b.catchUp(a)
	if checks, _ := b.VerifyMirror(b.ctx, a.Client, standbyOptions); !strings.Contains(fmt.Sprint(checks), "principal/"+role.Principal) {
		t.Errorf("the role is not named: %v", checks)
	}
}
