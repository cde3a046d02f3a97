package api

import (
	"bytes"
	"context"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// Regression tests for vulnerabilities of other brokers. Each names its advisory, if there is one.

// responseTo serves a request on a session and decodes the response.
func responseTo[M wire.Message](t *testing.T, f *fixture, s listen.Session, version int16, req wire.Message) M {
	t.Helper()
	out := f.raw(t, s, version, req)
	if out == nil {
		t.Fatalf("%v %d: closed", req.Key(), version)
	}
	resp := wire.NewResponse(req.Key())
	_, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], req.Key(), version)
	if err == nil {
		err = wire.Decode(resp, version, body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.(M)
}

// A transactional batch needs permission on the transactional ID, whatever the request claims (CVE-2018-17196).
func TestTransactionalBatchIsAuthorized(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{})
	f.create(t, "t")
	f.allow(t, "alice", acl.Topic, "t", acl.Write)
	f.allow(t, "alice", acl.TransactionalID, "hers", acl.Write)
	for _, c := range []struct {
		transaction   string
		transactional bool
		want          wire.ErrorCode
	}{
		{"", false, wire.CodeNone}, {"bobs", false, wire.CodeNone},
		{"", true, wire.CodeTransactionalIDAuthorizationFailed}, {"bobs", true, wire.CodeTransactionalIDAuthorizationFailed},
		{"hers", true, wire.CodeInvalidProducerIDMapping}, // authorized, but the producer is unknown
	} {
		resp := responseTo[*wire.ProduceResponse](t, f, f.as("alice"), 11, produceRequest("t", wire.UUID{}, c.transaction, c.transactional))
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != c.want {
			t.Errorf("transactional %t, in a request of %q: %v, want %v", c.transactional, c.transaction, got, c.want)
		}
	}
}

// Authorization precedes validation, so an unauthorized compression bomb costs nothing (CVE-2023-34455).
func TestUnauthorizedRecordsAreNotParsed(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{})
	f.create(t, "t")
	req := produceRequest("t", wire.UUID{}, "", false)
	req.Topics[0].Partitions[0].Records = []byte("no batch")
	for user, want := range map[string]wire.ErrorCode{"alice": wire.CodeInvalidRecord, "mallory": wire.CodeTopicAuthorizationFailed} {
		f.allow(t, "alice", acl.Topic, "t", acl.Write)
		resp := responseTo[*wire.ProduceResponse](t, f, f.as(user), 9, req)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("%s: %v, want %v", user, got, want)
		}
	}
}

// No client, not even a super user, may fetch as a follower and so move the high watermark (CVE-2018-1288).
func TestClientsCannotFetchAsFollowers(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{Super: []string{"User:root"}})
	f.create(t, "t")
	resp := responseTo[*wire.FetchResponse](t, f, f.as("root"), 12, fetchRequest("t", 0, 0, 1))
	if resp.ErrorCode != wire.CodeClusterAuthorizationFailed {
		t.Error(resp.ErrorCode)
	}
}

// fetchRequest returns a fetch of one partition.
func fetchRequest(topic string, session, epoch, replica int32) *wire.FetchRequest {
	return &wire.FetchRequest{ReplicaID: replica, MaxBytes: 1 << 20, SessionID: session, SessionEpoch: epoch,
		MaxWaitMs: 60_000, MinBytes: 1, Topics: []wire.FetchRequestTopic{
			{Name: []byte(topic), Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}}}}
}

// Only its creator can use a fetch session (EMQX's CVE-2026-6564).
func TestFetchSessionsHaveOwners(t *testing.T) {
	f := newFixture(t)
	f.sessions = newFetchSessions(10)
	f.enableACLs(t, acl.Options{})
	f.create(t, "t")
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	f.allow(t, "bob", acl.Topic, "t", acl.Read)
	id := responseTo[*wire.FetchResponse](t, f, f.as("alice"), 12, fetchRequest("t", 0, 0, -1)).SessionID
	if id == 0 {
		t.Fatal("no session")
	}
	if got := responseTo[*wire.FetchResponse](t, f, f.as("bob"), 12,
		fetchRequest("t", id, 1, -1)).ErrorCode; got != wire.CodeFetchSessionIDNotFound {
		t.Errorf("bob resumed alice's session: %v", got)
	}
	responseTo[*wire.FetchResponse](t, f, f.as("bob"), 12, fetchRequest("t", id, -1, -1)) // must not close alice's session
	if got := responseTo[*wire.FetchResponse](t, f, f.as("alice"), 12, fetchRequest("t", id, 1, -1)).ErrorCode; got != wire.CodeNone {
		t.Errorf("alice cannot resume her session: %v", got)
	}
}

// A permission that is revoked during a long poll withholds the records.
func TestRevokedWhileWaiting(t *testing.T) {
	f := newFixture(t)
	f.Draining = nil // long polls wait
	f.enableACLs(t, acl.Options{})
	f.create(t, "t")
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	fr := listen.NewRequestBuffer(frameOf(12, fetchRequest("t", 0, -1, -1)))
	defer fr.Release()
	p, err := f.as("alice").Serve(t.Context(), fr)
	if err != nil {
		t.Fatal(err)
	}
	var o listen.Out
	done := make(chan error)
	go func() { done <- p.Finish(context.Background(), &o) }()
	stacks := make([]byte, 1<<20)
	testenv.Eventually(t, "a goroutine is in pendingFetch.wait", func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*pendingFetch).wait("))
	})
	every := acl.Filter{Type: acl.Any, Pattern: acl.Any, Op: acl.Any, Permission: acl.Any}
	if _, err := f.Store.DeleteACLs(t.Context(), []acl.Filter{every}); err != nil {
		t.Fatal(err)
	}
	operator := f.as("operator")
	operator.setIdentity(&Identity{Principal: "User:operator", Super: true})
	f.raw(t, operator, 9, produceRequest("t", wire.UUID{}, "", false))
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	var resp wire.FetchResponse
	_, body, err := wire.DecodeResponseHeader(o.Bytes()[wire.SizePrefixBytes:], wire.KeyFetch, 12)
	if err == nil {
		err = wire.Decode(&resp, 12, body)
	}
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != wire.CodeTopicAuthorizationFailed ||
		len(resp.Topics[0].Partitions[0].Records) > 0 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// A name collision does not reveal the other topic to a client that may not describe it.
func TestNameCollisionDoesNotLeak(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{})
	f.create(t, "pay_roll")
	f.allow(t, "alice", acl.Topic, "pay.roll", acl.Create)
	req := &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "pay.roll", NumPartitions: 1, ReplicationFactor: 1}}}
	for _, revealed := range []bool{false, true} {
		got := responseTo[*wire.CreateTopicsResponse](t, f, f.as("alice"), 7, req).Topics[0]
		if got.ErrorCode != wire.CodeInvalidTopicException || strings.Contains(*got.ErrorMessage, "pay_roll") != revealed {
			t.Errorf("%v: %s", got.ErrorCode, *got.ErrorMessage)
		}
		f.allow(t, "alice", acl.Topic, "pay_roll", acl.Describe)
	}
}

// Idle connections must not pin old ACL snapshots, which take megabytes with thousands of ACLs.
func TestOldACLSnapshotsAreFreed(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{})
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	s := f.as("alice")
	old := weak.Make(f.Security.Authorizer.Set())
	f.allow(t, "alice", acl.Topic, "u", acl.Read)
	runtime.GC()
	if old.Value() != nil {
		t.Error("the old ACL snapshot is still reachable")
	}
	runtime.KeepAlive(s)
}

// Deleting one ACL does not affect the others (CVE-2024-27309).
func TestOneDenyOfTwo(t *testing.T) {
	f := newFixture(t)
	f.enableACLs(t, acl.Options{})
	rule := func(host string, p acl.Permission) acl.Rule {
		return acl.Rule{Type: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:alice", Host: host, Op: acl.Read, Permission: p}
	}
	if err := f.Store.CreateACLs(t.Context(), []acl.Rule{rule("*", acl.Allow), rule("*", acl.Deny), rule("10.0.0.1", acl.Deny)}); err != nil {
		t.Fatal(err)
	}
	s := f.as("alice")
	for i, host := range []string{"10.0.0.1", "*"} {
		s.caller.refreshACLs()
		if s.caller.allowed(acl.Read, acl.Topic, "t") {
			t.Errorf("allowed with %d denies", 2-i)
		}
		if _, err := f.Store.DeleteACLs(t.Context(),
			[]acl.Filter{{Type: acl.Topic, Pattern: acl.Any, Host: &host, Op: acl.Any, Permission: acl.Deny}}); err != nil {
			t.Fatal(err)
		}
	}
	s.caller.refreshACLs()
	if !s.caller.allowed(acl.Read, acl.Topic, "t") {
		t.Error("denied without a deny")
	}
}
