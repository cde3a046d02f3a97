package api

import (
	"bytes"
	"context"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// What went wrong in other brokers, as behaviour: each test names the advisory.

// answerTo has a user's request answered, and the answer read.
func answerTo[M wire.Message](t *testing.T, f *fixture, s listen.Session, version int16, req wire.Message) M {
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

// TestTransactionsGoByTheBatch: the right to a transactional ID is asked for where a batch is part of a transaction, whatever the request says of
// itself (CVE-2018-17196).
func TestTransactionsGoByTheBatch(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{})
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
		{"hers", true, wire.CodeInvalidProducerIDMapping}, // allowed, and there is no such producer
	} {
		resp := answerTo[*wire.ProduceResponse](t, f, f.as("alice"), 11, producing4("t", wire.UUID{}, c.transaction, c.transactional))
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != c.want {
			t.Errorf("transactional %t, in a request of %q: %v, want %v", c.transactional, c.transaction, got, c.want)
		}
	}
}

// TestRecordsOfStrangersAreNotLookedAt: who may not write hears so, whatever he sends; a bomb costs nothing (CVE-2023-34455).
func TestRecordsOfStrangersAreNotLookedAt(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{})
	f.create(t, "t")
	req := producing4("t", wire.UUID{}, "", false)
	req.Topics[0].Partitions[0].Records = []byte("no batch")
	for user, want := range map[string]wire.ErrorCode{"alice": wire.CodeInvalidRecord, "mallory": wire.CodeTopicAuthorizationFailed} {
		f.allow(t, "alice", acl.Topic, "t", acl.Write)
		resp := answerTo[*wire.ProduceResponse](t, f, f.as(user), 9, req)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("%s: %v, want %v", user, got, want)
		}
	}
}

// TestNobodyFetchesAsAFollower, by whose offsets the high watermark would move: not even who may do everything (CVE-2018-1288).
func TestNobodyFetchesAsAFollower(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{Super: []string{"User:root"}})
	f.create(t, "t")
	resp := answerTo[*wire.FetchResponse](t, f, f.as("root"), 12, fetching4("t", 0, 0, 1))
	if resp.ErrorCode != wire.CodeClusterAuthorizationFailed {
		t.Error(resp.ErrorCode)
	}
}

// fetching4 is a fetch of one partition.
func fetching4(topic string, session, epoch, replica int32) *wire.FetchRequest {
	return &wire.FetchRequest{ReplicaID: replica, MaxBytes: 1 << 20, SessionID: session, SessionEpoch: epoch, MaxWaitMs: 60_000, MinBytes: 1, Topics: []wire.FetchRequestTopic{
		{Name: []byte(topic), Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}}}}
}

// TestFetchSessionsHaveOwners: to take a session up is to be who made it (CVE-2026-6564 of EMQX).
func TestFetchSessionsHaveOwners(t *testing.T) {
	f := newFixture(t)
	f.sessions = newFetchSessions(10)
	f.guard(t, acl.Options{})
	f.create(t, "t")
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	f.allow(t, "bob", acl.Topic, "t", acl.Read)
	id := answerTo[*wire.FetchResponse](t, f, f.as("alice"), 12, fetching4("t", 0, 0, -1)).SessionID
	if id == 0 {
		t.Fatal("no session")
	}
	if got := answerTo[*wire.FetchResponse](t, f, f.as("bob"), 12, fetching4("t", id, 1, -1)).ErrorCode; got != wire.CodeFetchSessionIDNotFound {
		t.Errorf("bob goes on with the session of alice: %v", got)
	}
	answerTo[*wire.FetchResponse](t, f, f.as("bob"), 12, fetching4("t", id, -1, -1)) // would end it, were it his
	if got := answerTo[*wire.FetchResponse](t, f, f.as("alice"), 12, fetching4("t", id, 1, -1)).ErrorCode; got != wire.CodeNone {
		t.Errorf("alice goes on with hers: %v", got)
	}
}

// TestRevokedWhileWaiting: a right that is taken away while a fetch waits for records keeps them back.
func TestRevokedWhileWaiting(t *testing.T) {
	f := newFixture(t)
	f.Draining = nil // it waits
	f.guard(t, acl.Options{})
	f.create(t, "t")
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	fr := listen.NewFrame(frameOf(12, fetching4("t", 0, -1, -1)))
	defer fr.Release()
	p, err := f.as("alice").Serve(t.Context(), fr)
	if err != nil {
		t.Fatal(err)
	}
	var o listen.Out
	done := make(chan error)
	go func() { done <- p.Finish(context.Background(), &o) }()
	for stacks := make([]byte, 1<<20); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*pendingFetch).wait(")); {
		runtime.Gosched()
	}
	every := acl.Filter{Type: acl.Any, Pattern: acl.Any, Op: acl.Any, Permission: acl.Any}
	if _, err := f.Store.DeleteACLs(t.Context(), []acl.Filter{every}); err != nil {
		t.Fatal(err)
	}
	operator := f.as("operator")
	operator.setIdentity(&Identity{Principal: "User:operator", Super: true})
	f.raw(t, operator, 9, producing4("t", wire.UUID{}, "", false))
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	var resp wire.FetchResponse
	_, body, err := wire.DecodeResponseHeader(o.Bytes()[wire.SizePrefixBytes:], wire.KeyFetch, 12)
	if err == nil {
		err = wire.Decode(&resp, 12, body)
	}
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != wire.CodeTopicAuthorizationFailed || len(resp.Topics[0].Partitions[0].Records) > 0 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// TestNamesThatAreAlike: who may make a topic, and not see that another has nearly the same name, is not told which.
func TestNamesThatAreAlike(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{})
	f.create(t, "pay_roll")
	f.allow(t, "alice", acl.Topic, "pay.roll", acl.Create)
	req := &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "pay.roll", NumPartitions: 1, ReplicationFactor: 1}}}
	for _, told := range []bool{false, true} {
		got := answerTo[*wire.CreateTopicsResponse](t, f, f.as("alice"), 7, req).Topics[0]
		if got.ErrorCode != wire.CodeInvalidTopicException || strings.Contains(*got.ErrorMessage, "pay_roll") != told {
			t.Errorf("%v: %s", got.ErrorCode, *got.ErrorMessage)
		}
		f.allow(t, "alice", acl.Topic, "pay_roll", acl.Describe)
	}
}

// TestOldRulesAreForgotten, also by connections that are idle since: with thousands of rules, each change would cost megabytes for good.
func TestOldRulesAreForgotten(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{})
	f.allow(t, "alice", acl.Topic, "t", acl.Read)
	s := f.as("alice")
	old := weak.Make(f.Security.Authorizer.Set())
	f.allow(t, "alice", acl.Topic, "u", acl.Read)
	runtime.GC()
	if old.Value() != nil {
		t.Error("old rules are in memory")
	}
	runtime.KeepAlive(s)
}

// TestOneDenyOfTwo: to take one rule away changes nothing about what the others say (CVE-2024-27309).
func TestOneDenyOfTwo(t *testing.T) {
	f := newFixture(t)
	f.guard(t, acl.Options{})
	rule := func(host string, p acl.Permission) acl.Rule {
		return acl.Rule{Type: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:alice", Host: host, Op: acl.Read, Permission: p}
	}
	if err := f.Store.CreateACLs(t.Context(), []acl.Rule{rule("*", acl.Allow), rule("*", acl.Deny), rule("10.0.0.1", acl.Deny)}); err != nil {
		t.Fatal(err)
	}
	s := f.as("alice")
	for i, host := range []string{"10.0.0.1", "*"} {
		if s.caller.refreshACLs(); s.caller.allowed(acl.Read, acl.Topic, "t") {
			t.Errorf("allowed with %d denies", 2-i)
		}
		if _, err := f.Store.DeleteACLs(t.Context(), []acl.Filter{{Type: acl.Topic, Pattern: acl.Any, Host: &host, Op: acl.Any, Permission: acl.Deny}}); err != nil {
			t.Fatal(err)
		}
	}
	if s.caller.refreshACLs(); !s.caller.allowed(acl.Read, acl.Topic, "t") {
		t.Error("denied without a deny")
	}
}
