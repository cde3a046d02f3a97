package api

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// enableACLs turns authorization on.
func (f *fixture) enableACLs(t testing.TB, o acl.Options) {
	t.Helper()
	f.Security.Authorizer = NewAuthorizer(o)
	t.Cleanup(f.Store.Watch(f.Security.Authorizer.Follow))
}

// allow grants a user ops on a resource.
func (f *fixture) allow(t testing.TB, user string, on acl.Type, name string, ops ...acl.Op) {
	t.Helper()
	var rules []acl.Rule
	for _, o := range ops {
		rules = append(rules, acl.Rule{Type: on, Pattern: acl.Literal, Name: name, Principal: "User:" + user, Host: "*",
			Op: o, Permission: acl.Allow})
	}
	if err := f.Store.CreateACLs(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
}

// as returns a session authenticated as user.
func (f *fixture) as(user string) *session {
	s := f.Session(listen.Peer{}).(*session)
	s.setIdentity(&Identity{Principal: "User:" + user, Mechanism: "PLAIN"})
	return s
}

// raw serves a request on a session and returns the response frame, or nil if the connection closes.
func (f *fixture) raw(t testing.TB, s listen.Session, version int16, m wire.Message) []byte {
	t.Helper()
	fr := listen.NewRequestBuffer(frameOf(version, m))
	defer fr.Release()
	p, err := s.Serve(t.Context(), fr)
	if err != nil || p == nil {
		return nil
	}
	var o listen.Out
	if err := p.Finish(t.Context(), &o); err != nil {
		return nil
	}
	return slices.Clone(o.Bytes())
}

// populate creates the resources that sampleRequests names.
func (f *fixture) populate(t testing.TB, p string) wire.UUID {
	t.Helper()
	topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: p + "-t", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	operator := f.as("operator")
	operator.setIdentity(&Identity{Principal: "User:operator", Super: true})
	var producer wire.InitProducerIDResponse
	for _, m := range sampleRequests(p, wire.UUID(topic.ID)) {
		switch m := m.(type) {
		case *wire.ConsumerGroupHeartbeatRequest:
			if m.SubscribedTopicRegex == nil {
				f.raw(t, operator, 1, m)
			}
		case *wire.FindCoordinatorRequest, *wire.OffsetCommitRequest,
			*wire.ShareGroupHeartbeatRequest, *wire.AlterShareGroupOffsetsRequest:
			f.raw(t, operator, table[m.Key()].max, m)
		case *wire.InitProducerIDRequest:
			const header = 8 // the size and the correlation ID
			if frame := f.raw(t, operator, 1, m); m.TransactionalID != nil {
				if err := wire.Decode(&producer, 1, frame[header:]); err != nil {
					t.Fatal(err)
				}
			}
		case *wire.AddPartitionsToTxnRequest:
			m.ProducerID = producer.ProducerID
			f.raw(t, operator, 3, m)
		case *wire.CreateACLsRequest:
			f.raw(t, operator, 3, m)
		case *wire.AlterClientQuotasRequest:
			m.ValidateOnly = false
			f.raw(t, operator, 1, m)
		}
	}
	f.raw(t, operator, 0, &wire.AlterUserSCRAMCredentialsRequest{Upsertions: []wire.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: p + "-u", Mechanism: 2, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("salted")}}})
	return wire.UUID(topic.ID)
}

// leaks requests existing and missing resources with every key and version, and returns the keys whose responses
// differ.
func (f *fixture) leaks(t *testing.T, user string, id wire.UUID) map[wire.Key]string {
	found := map[wire.Key]string{}
	here, there := sampleRequests("hidden", id), sampleRequests("absent", wire.UUID{9})
	for i, m := range here {
		for v := table[m.Key()].min; v <= table[m.Key()].max; v++ {
			if wire.Supported(m.Key(), v) != nil {
				continue
			}
			got, want := f.raw(t, f.as(user), v, m), f.raw(t, f.as(user), v, there[i])
			if got == nil {
				t.Errorf("%s, %v %d: closed", user, m.Key(), v)
				continue
			}
			frame := frameOf(v, m)
			if !bytes.Contains(frame, []byte("hidden")) && bytes.Contains(got, []byte("hidden")) {
				found[m.Key()] = fmt.Sprintf("version %d reveals a name: %q", v, got)
			}
			got = bytes.ReplaceAll(got, []byte("hidden"), []byte("absent"))
			if byID := bytes.Contains(frame, id[:]); !byID && !bytes.Equal(got, want) {
				found[m.Key()] = fmt.Sprintf("version %d: an existing resource gets\n%q\nand a missing one\n%q", v, got, want)
			}
		}
	}
	return found
}

// An unauthorized client gets the same response whether or not a resource exists. The exception is a lookup by topic
// ID, which is not secret; the topic's name is.
func TestNothingLeaks(t *testing.T) {
	f := newFixture(t)
	f.AutoCreate = true
	f.enableACLs(t, acl.Options{})
	id := f.populate(t, "hidden")
	for _, group := range []string{"own", "hidden-re", "absent-re"} {
		f.allow(t, "member", acl.Group, group, acl.All)
	}
	f.allow(t, "member", acl.TransactionalID, "own", acl.Write)
	for _, user := range []string{"outsider", "member"} {
		for k, what := range f.leaks(t, user, id) {
			t.Errorf("%s, %v, %s", user, k, what)
		}
	}
	if n := len(f.Topics.All()); n != 3 { // the created one and two internal topics
		t.Errorf("there are %d topics now", n)
	}
}

// TestPermissions checks the handlers against the table. With all listed permissions nothing is denied. Without any one
// of them, or without both of two alternatives, something is denied or omitted.
func TestPermissions(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, r := range Served() {
		needs := table[r.Key].permissions
		if needs == nil {
			t.Errorf("%v is served but declares no permissions", r.Key)
		}
		whole := exposureWith(t, r.Key, needs)
		if whole.refused > 0 {
			t.Errorf("%v is denied to a user with %v", r.Key, needs)
		}
		for i, right := range needs {
			left := slices.Delete(slices.Clone(needs), i, i+1)
			if right.when == either {
				if exposureWith(t, r.Key, left).refused > 0 {
					t.Errorf("%v is denied to a user with %v", r.Key, left)
				}
				left = slices.Delete(left, i, i+1)
			} else if i > 0 && needs[i-1].when == either {
				if exposureWith(t, r.Key, left).refused > 0 {
					t.Errorf("%v is denied to a user with %v", r.Key, left)
				}
				continue
			}
			if got := exposureWith(t, r.Key, left); got == whole {
				t.Errorf("%v gets the same response without %v", r.Key, needs[i:i+1])
			}
		}
	}
}

// exposure summarizes what responses reveal about authorization.
type exposure struct {
	refused int   // authorization error codes
	shown   int   // names of existing resources
	bits    int64 // authorized operations
}

// exposureWith sends a key's sample requests to a fresh broker, as a user with the given permissions on all resources.
func exposureWith(t *testing.T, k wire.Key, has permissions) exposure {
	return exposureUnder(t, k, rulesOf("User:some", acl.Allow, has), func(f *fixture, v int16, m wire.Message) []byte {
		return f.raw(t, f.as("some"), v, m)
	})
}

// rulesOf returns the rules that allow or deny permissions on all resources.
func rulesOf(principal string, p acl.Permission, of permissions) (rules []acl.Rule) {
	for _, r := range of {
		name := acl.Wildcard
		if r.on == acl.Cluster {
			name = acl.ClusterName
		}
		rules = append(rules, acl.Rule{Type: r.on, Pattern: acl.Literal, Name: name, Principal: principal, Host: "*", Op: r.op, Permission: p})
	}
	return rules
}

// exposureUnder sends a key's sample requests to a fresh broker with the given ACLs. send is like fixture.raw.
func exposureUnder(t *testing.T, k wire.Key, rules []acl.Rule, send func(*fixture, int16, wire.Message) []byte) (seen exposure) {
	f := newFixtureSized(t, disk.NewMem(), 64<<10)
	f.AutoCreate = true
	f.enableACLs(t, acl.Options{})
	id := f.populate(t, "hidden")
	if err := f.Store.CreateACLs(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
	for _, m := range sampleRequests("hidden", id) {
		versions := []int16{table[k].max}
		switch k { // older versions need other permissions, or reveal more
		case wire.KeyAddPartitionsToTxn:
			versions = append(versions, 3)
		case wire.KeyMetadata:
			versions = append(versions, 9)
		}
		for _, v := range versions {
			if m.Key() == wire.KeyShareFetch && k == wire.KeyShareAcknowledge {
				send(f, v, m) // opens the session
			}
			if m.Key() != k {
				continue
			}
			out := send(f, v, m)
			if out == nil {
				t.Fatalf("%v %d: closed", k, v)
			}
			resp := wire.NewResponse(k)
			_, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], k, v)
			if err == nil {
				err = wire.Decode(resp, v, body)
			}
			if err != nil {
				t.Fatalf("%v %d: %v", k, v, err)
			}
			seen.shown += bytes.Count(out, []byte("hidden"))
			seen.scan(reflect.ValueOf(resp).Elem())
		}
	}
	return seen
}

var refusals = []wire.ErrorCode{
	wire.CodeTopicAuthorizationFailed, wire.CodeGroupAuthorizationFailed, wire.CodeClusterAuthorizationFailed,
	wire.CodeTransactionalIDAuthorizationFailed,
}

func (s *exposure) scan(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			s.scan(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			s.scan(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if strings.HasSuffix(v.Type().Field(i).Name, "AuthorizedOperations") {
				s.bits += v.Field(i).Int()
			} else if v.Type().Field(i).IsExported() {
				s.scan(v.Field(i))
			}
		}
	default:
		if code, ok := v.Interface().(wire.ErrorCode); ok && slices.Contains(refusals, code) {
			s.refused++
		}
	}
}

// FuzzNothingLeaks checks that an unauthorized client never receives a name that it did not send.
func FuzzNothingLeaks(f *testing.F) {
	for _, m := range sampleRequests("absent", wire.UUID{9}) {
		for v := table[m.Key()].min; v <= table[m.Key()].max; v++ {
			if wire.Supported(m.Key(), v) == nil {
				f.Add(frameOf(v, m))
			}
		}
	}
	fx := newFixture(f)
	fx.enableACLs(f, acl.Options{})
	fx.populate(f, "hidden")
	fx.Logger = slog.New(slog.DiscardHandler)
	fx.Security.Audit = audit.New(nil, false)
	f.Fuzz(func(t *testing.T, frame []byte) {
		fx.session = fx.as("outsider")
		if out, _ := fx.do(t.Context(), frame); bytes.Contains(out, []byte("hidden")) && !bytes.Contains(frame, []byte("hidden")) {
			t.Errorf("%q got the response %q", frame, out)
		}
	})
}

// The audit log of the handling broker identifies the client as the forwarding broker knows it.
func TestForwardedRequestIsAudited(t *testing.T) {
	f := newFixture(t)
	var logs strings.Builder
	f.Security.Audit = audit.New(slog.New(slog.NewTextHandler(&logs, nil)), false)
	requested := caller{session: &session{s: &Server{Options: Options{NodeID: 2}}}, client: "cli", id: &Identity{
		Principal: "User:alice", Host: netip.MustParseAddr("10.0.0.7"), Listener: "CLIENTS", Mechanism: "SCRAM-SHA-512"}}
	name := "c"
	request := wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
		Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: &name}},
		Ops:    []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1000}}}}}
	if _, err := f.Forwarded(t.Context(), requested.asForwarded(), frameOf(1, &request)); err != nil {
		t.Fatal(err)
	}
	if want := "audit.principal=User:alice audit.mechanism=SCRAM-SHA-512 audit.address=10.0.0.7 audit.listener=CLIENTS"; !strings.Contains(logs.String(), want) ||
		!strings.Contains(logs.String(), "audit.via_broker=2") {
		t.Errorf("audit log: %s", logs.String())
	}
}

// A forwarded acks=0 produce has no response either.
func TestForwardedWithoutResponse(t *testing.T) {
	f := newFixture(t)
	if got, err := f.Forwarded(t.Context(), rpc.Caller{Super: true}, frameOf(9, &wire.ProduceRequest{})); err != nil || len(got) > 0 {
		t.Errorf("%x, %v", got, err)
	}
}

// The forwarding broker's ACLs apply even on a controller whose own authorization is off.
func TestForwardedRequestIsAuthorized(t *testing.T) {
	f := newFixture(t)
	there := newFixture(t) // the broker that clients connect to
	there.enableACLs(t, acl.Options{Super: []string{"User:admin"}})
	f.Security.ForwardedAuthorizer = NewAuthorizer(acl.Options{})
	t.Cleanup(f.Store.Watch(f.Security.ForwardedAuthorizer.Follow))
	for user, want := range map[string]wire.ErrorCode{"mallory": wire.CodeTopicAuthorizationFailed, "admin": wire.CodeNone} {
		s := &session{s: there.Server}
		s.setIdentity(&Identity{Principal: "User:" + user, Host: netip.MustParseAddr("10.0.0.7")})
		request := wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "of-" + user,
			NumPartitions: 1, ReplicationFactor: 1}}, TimeoutMs: 1000}
		got, err := f.Forwarded(t.Context(), s.caller.asForwarded(), frameOf(5, &request))
		if err != nil {
			t.Fatal(err)
		}
		_, body, err := wire.DecodeResponseHeader(got, wire.KeyCreateTopics, 5)
		var resp wire.CreateTopicsResponse
		if err = errors.Join(err, wire.Decode(&resp, 5, body)); err != nil || resp.Topics[0].ErrorCode != want {
			t.Errorf("%s got %v, %v; want %v", user, resp.Topics[0].ErrorCode, err, want)
		}
	}
}
