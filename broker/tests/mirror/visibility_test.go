package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// openACLs make a cluster allow whatever no ACL covers.
var openACLs = []string{harness.EnforceACLs, "allow.everyone.if.no.acl.found=true"}

// startOpenSites starts two clusters with openACLs. The first has the topics app-1 and app-2.
func startOpenSites(t *testing.T) (a, b *site) {
	a, b = startSite(t, openACLs...), startSite(t, openACLs...)
	a.create(nil, "app-1", "app-2")
	return a, b
}

// setACL creates an ACL for a name, or for a prefix such as app-*.
func (s *site) setACL(permission, user, operation, resource, pattern string) admin.ACL {
	s.t.Helper()
	a := admin.ACL{Principal: "User:" + user, Host: "*", Permission: permission, Operation: operation,
		Resource: resource, Name: pattern, Pattern: "LITERAL"}
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok && prefix != "" {
		a.Name, a.Pattern = prefix, "PREFIXED"
	}
	_, err := s.CreateACLs(s.ctx, []admin.ACL{a})
	s.must(err)
	return a
}

// hide denies the tests' principal DESCRIBE and nothing else, and returns that ACL.
func (s *site) hide(resource, pattern string) admin.ACL {
	s.t.Helper()
	s.setACL("ALLOW", "*", "ALL", resource, pattern)
	return s.setACL("DENY", "ANONYMOUS", "DESCRIBE", resource, pattern)
}

// A filtered listing is a lasting difference, unless the mirror needs nothing that the broker omits.
func TestFilteredListings(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		cause  func(a, b *site)
		topics []string
		want   string
	}{
		"no ALLOW":          {func(a, _ *site) { a.setACL("ALLOW", "app", "WRITE", "TRANSACTIONAL_ID", "*") }, nil, "source/transactional-id/*"},
		"literal DENY":      {func(a, _ *site) { a.hide("TRANSACTIONAL_ID", "pay") }, nil, "source/transactional-id/pay"},
		"prefixed DENY":     {func(_, b *site) { b.hide("TRANSACTIONAL_ID", "pay-*") }, nil, "target/transactional-id/pay-*"},
		"unknown ACLs":      {func(a, _ *site) { a.hide("CLUSTER", "kafka-cluster") }, nil, "source/cluster"},
		"topic":             {func(a, _ *site) { a.hide("TOPIC", "app-2") }, nil, "source/topic/app-2"},
		"topic prefix":      {func(a, _ *site) { a.hide("TOPIC", "app-2*") }, []string{"app-*"}, "source/topic/app-2*"},
		"selected prefix":   {func(a, _ *site) { a.hide("TOPIC", "app-2*") }, []string{"app-1", "app-2*"}, "source/topic/app-2*"},
		"unselected topics": {func(a, _ *site) { a.hide("TOPIC", "_internal*") }, nil, ""},
		"ALLOW for some topics": {func(a, _ *site) {
			a.setACL("ALLOW", "app", "ALL", "TOPIC", "*")
			a.setACL("ALLOW", "ANONYMOUS", "ALL", "TOPIC", "app*")
		}, nil, "source/topic/*"},
		"prefixed ALLOW": {func(a, _ *site) {
			a.setACL("ALLOW", "app", "ALL", "TOPIC", "*")
			a.setACL("ALLOW", "ANONYMOUS", "ALL", "TOPIC", "app*")
		}, []string{"app-*"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startOpenSites(t)
			c.cause(a, b)
			o := admin.MirrorOptions{Until: true, Topics: c.topics, Waive: []string{"access:topic/*"}}
			once := b.Mirror(b.ctx, a.Client, o)
			checks, err := b.VerifyMirror(b.ctx, a.Client, o)
			omits := strings.HasPrefix(c.want, "source/topic/app") // a DENY hides records
			if (once != nil) != omits || (err != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(checks), c.want) {
				t.Errorf("mirror: %v; verification: %v, %v", once, checks, err)
			}
			if c.want != "" {
				_, err := b.Cutover(b.ctx, a.Client, o)
				wantError(t, err, "access mirror/"+c.want)
				b.wantFenced("app-1")
			}
			if _, err := b.force(lost(t)); c.want == "" {
				b.must(err)
			} else {
				wantError(t, err, "access mirror/"+c.want)
			}
		})
	}
}

func TestFilteredListingIsWaived(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.hide("TRANSACTIONAL_ID", "pay")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{ACLs: true, Waive: []string{"access:mirror/*/transactional-id/*"}})
	b.must(err)
	b.write("app-1", "open")
}

func TestFilteredGroupsAfterRevocation(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.write("app-1", "one")
	a.commit("g", "app-1", 1)
	status, _ := b.follow(a)
	testenv.Eventually(t, "the group follows", func() bool { return b.offset("g", "app-1") == 1 })
	a.hide("CLUSTER", "kafka-cluster")
	a.hide("GROUP", "*")
	testenv.Eventually(t, "the mirror is unready", func() bool { return strings.Contains(fmt.Sprint(status().Differences), "list all groups") })
}

func TestFilteredTopicInForcedCutover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	b.catchUp(a)
	b.hide("TOPIC", "app-2")
	_, err := b.force(lost(t))
	wantError(t, err, "needs DESCRIBE on topic app-2")
	b.write("app-1", "open")
}

func TestFilteredListingsInReverse(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for resource, want := range map[string]string{"TOPIC": "topic", "TRANSACTIONAL_ID": "transactional ID"} {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			a, b := startOpenSites(t)
			b.takeOver(a)
			deny := a.hide(resource, "app-2")
			b.hide(resource, "app-2")
			_, err := a.ReverseMirror(a.ctx, b.Client, standbyOptions, admin.ReverseOptions{})
			wantError(t, err, "needs DESCRIBE on "+want+" app-2")
			a.wantFenced("app-1")
			_, err = b.DeleteACLs(b.ctx, deny)
			b.must(err)
			_, err = a.DeleteACLs(a.ctx, deny)
			a.must(err)
			_, err = a.ReverseMirror(a.ctx, b.Client, standbyOptions, admin.ReverseOptions{})
			a.must(err)
			a.wantFenced("app-2")
		})
	}
}

// Without the ACLs, a reversal cannot know that it sees every group and transaction. It fences, but deletes nothing.
func TestReverseWithUnknownACLs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	b.takeOver(a)
	a.write("app-1", "unmirrored")
	a.hide("CLUSTER", "kafka-cluster")
	save := admin.ReverseOptions{Save: t.TempDir()}
	_, err := a.ReverseMirror(a.ctx, b.Client, admin.MirrorOptions{}, save)
	wantError(t, err, "--waive 'access:mirror/target/cluster'")
	a.wantFenced("app-1")
	a.want("app-1", "unmirrored")
	_, err = a.ReverseMirror(a.ctx, b.Client, admin.MirrorOptions{Waive: []string{"access:mirror/target/cluster"}}, save)
	a.must(err)
	a.want("app-1", "")
	_, err = a.ReverseMirror(a.ctx, b.Client, admin.MirrorOptions{}, save) // no visible topic is pending
	wantError(t, err, "--waive 'access:mirror/target/cluster'")
}

// A topic that was never mirrored is in neither cluster's state, and keeps accepting producers if it is hidden.
func TestReverseWithHiddenNewTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	b.takeOver(a)
	a.create(nil, "late")
	a.hide("TOPIC", "late")
	_, err := a.ReverseMirror(a.ctx, b.Client, admin.MirrorOptions{}, admin.ReverseOptions{})
	wantError(t, err, "--waive 'access:mirror/target/topic/late'")
	a.wantFenced("app-1")
	_, err = a.ReverseMirror(a.ctx, b.Client, admin.MirrorOptions{Waive: []string{"access:mirror/target/topic/late"}}, admin.ReverseOptions{})
	a.must(err)
}

// The waiver with which a switch passes its rehearsal also covers its reversal.
func TestSwitchWithHiddenTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	a.hide("TOPIC", "app-2")
	for _, rehearse := range []bool{true, false} {
		_, err := b.SwitchMirror(b.ctx, a.Client, admin.MirrorOptions{Rehearse: rehearse, Waive: []string{"access:mirror/source/topic/app-2"}})
		b.must(err)
	}
	b.write("app-1", "open")
}

// A rebuild deletes the topic, and with it the offsets of the target's own groups, visible or not.
func TestRebuildSparesLocalGroups(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for want, hidden := range map[string]map[string]string{
		"group local consumes it":      nil,
		"GROUP_AUTHORIZATION_FAILED":   {"GROUP": "local"},
		"access:mirror/target/cluster": {"GROUP": "local", "CLUSTER": "kafka-cluster"},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			source, target := startStaleCopy(t, openACLs...)
			target.commit("local", "t", 1)
			for resource, name := range hidden {
				target.hide(resource, name)
			}
			var notes []string
			err := target.Mirror(target.ctx, source.Client, admin.MirrorOptions{Until: true,
				Show: func(_ []admin.MirrorRow, more []string) { notes = append(notes, more...) }})
			refusal := func(note string) bool {
				return strings.Contains(note, "cannot rebuild") && strings.Contains(note, want)
			}
			if err == nil || !slices.ContainsFunc(notes, refusal) {
				t.Errorf("%v, with the notes %q", err, notes)
			}
			target.want("t", "deleted last")
		})
	}
}

// Kafka before 3.0 can neither list nor describe transactions, which no permission changes.
func TestMirrorWithoutListTransactions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, from := fakeSource(t, map[kmsg.Key]int16{kmsg.ListTransactions: -1, kmsg.DescribeTransactions: -1})
	b := startSite(t)
	b.must(b.Mirror(b.ctx, from, admin.MirrorOptions{Until: true}))
	_, err := b.force(lost(t))
	b.must(err)
}

func TestOffsetsCatchUpWithoutWaivedGroup(t *testing.T) {
	t.Parallel()
	a, b := startOpenSites(t)
	a.commit("g", "app-1", 0)
	a.hide("GROUP", "g")
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	b.must(b.Mirror(ctx, a.Client, admin.MirrorOptions{Waive: []string{"group:g"}, Observe: func(s admin.MirrorStatus) {
		if !s.OffsetsCaughtUp.IsZero() {
			stop()
		}
	}}))
	if b.ctx.Err() != nil {
		t.Error("the committed offsets never caught up")
	}
}

// A failover would have no schemas. A planned cutover leaves the registry to a later one anyway.
func TestUnreadableRegistry(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, operation := range []string{"DESCRIBE", "DESCRIBE_CONFIGS", "READ"} {
		t.Run(operation, func(t *testing.T) {
			t.Parallel()
			a, b := startOpenSites(t)
			a.create(map[string]string{"cleanup.policy": "compact"}, "_schemas")
			a.setACL("ALLOW", "*", "ALL", "TOPIC", "_s*")
			a.setACL("DENY", "ANONYMOUS", operation, "TOPIC", "_s*")
			b.catchUp(a)
			_, err := b.force(lost(t))
			wantError(t, err, "access mirror/source/topic/_schemas")
			wantError(t, startSite(t, openACLs...).forceVerified(a), "access mirror/source/topic/_schemas")
			startSite(t, openACLs...).takeOver(a)
		})
	}
}

// A forced cutover that leaves the source's schemas out fails, whether or not the source answers.
func TestRegistryLeftOut(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	compact := map[string]string{"cleanup.policy": "compact"}
	for want, own := range map[string]bool{"a schema registry of its own": true, "stays a mirror topic": false} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			a, b, c := startSite(t), startSite(t), startSite(t)
			a.create(compact, "app-1", "_schemas")
			if own {
				b.create(compact, "_schemas")
				c.create(compact, "_schemas")
			}
			b.catchUp(a)
			_, err := b.force(lost(t))
			wantError(t, err, want)
			wantError(t, c.forceVerified(a), want)
		})
	}
}

// Verification agrees with readiness until a planned cutover, after which the operator imports the schemas.
func TestVerifyWithOwnRegistry(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startSite(t), startSite(t)
	compact := map[string]string{"cleanup.policy": "compact"}
	a.create(compact, "app-1", "_schemas")
	b.create(compact, "_schemas")
	wantError(t, b.Mirror(b.ctx, a.Client, admin.MirrorOptions{Until: true}), "--waive topic:_schemas")
	_, err := b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{})
	wantError(t, err, "--waive topic:_schemas")
	_, err = b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{Waive: []string{"topic:_schemas"}})
	b.must(err)
	b.takeOver(a)
	_, err = b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{})
	b.must(err)
}

// No mirror has recorded the hidden topic. A producer keeps the second cutover from verifying.
func TestHiddenTopicInForcedCutover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := startOpenSites(t)
	c := startSite(t, openACLs...)
	c.catchUp(a)
	a.create(nil, "late")
	a.hide("TOPIC", "late")
	wantError(t, b.forceVerified(a), "access mirror/source/topic/late")
	b.write("app-1", "open")
	err := c.forceUntil(a, "still receiving records", func(admin.MirrorStatus) { a.write("app-1", "busy") })
	wantError(t, err, "access mirror/source/topic/late")
}

// Kafka never responds to a request for all users from a principal that lacks DESCRIBE on the cluster.
func TestUsersAreNotListedWithoutPermission(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, from := fakeSource(t, nil)
	source.ControlKey(int16(kmsg.DescribeACLs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil, true
	})
	source.ControlKey(int16(kmsg.DescribeUserSCRAMCredentials), func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("the mirror asked for the users")
		return nil, nil, false
	})
	b := startSite(t, openACLs...)
	b.must(b.Mirror(b.ctx, from, admin.MirrorOptions{Until: true, ACLs: true, Waive: []string{"acl"}}))
}
