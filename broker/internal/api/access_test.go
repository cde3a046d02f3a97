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

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// guard has rules count in a fixture.
func (f *fixture) guard(t testing.TB, o acl.Options) {
	t.Helper()
	f.Security.Authorizer = NewAuthorizer(o)
	t.Cleanup(f.Store.Watch(f.Security.Authorizer.Follow))
}

// allow makes rules that allow a user all of ops on a thing.
func (f *fixture) allow(t testing.TB, user string, on acl.Type, name string, ops ...acl.Op) {
	t.Helper()
	var rules []acl.Rule
	for _, o := range ops {
		rules = append(rules, acl.Rule{Type: on, Pattern: acl.Literal, Name: name, Principal: "User:" + user, Host: "*", Op: o, Permission: acl.Allow})
	}
	if err := f.Store.CreateACLs(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
}

// as gives a connection of a user.
func (f *fixture) as(user string) *session {
	s := f.Session(listen.Peer{}).(*session)
	s.setIdentity(&Identity{Principal: "User:" + user, Mechanism: "PLAIN"})
	return s
}

// raw has a request answered on a connection; nil: the connection is closed.
func (f *fixture) raw(t testing.TB, s listen.Session, version int16, m wire.Message) []byte {
	t.Helper()
	fr := listen.NewFrame(frameOf(version, m))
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

// furnish makes all that asking asks for.
func (f *fixture) furnish(t testing.TB, p string) wire.UUID {
	t.Helper()
	topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: p + "-t", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	operator := f.as("operator")
	operator.setIdentity(&Identity{Principal: "User:operator", Super: true})
	for _, m := range asking(p, wire.UUID(topic.ID)) {
		switch m := m.(type) {
		case *wire.ConsumerGroupHeartbeatRequest:
			if m.SubscribedTopicRegex == nil {
				f.raw(t, operator, 1, m)
			}
		case *wire.FindCoordinatorRequest, *wire.OffsetCommitRequest, *wire.InitProducerIDRequest:
			f.raw(t, operator, table[m.Key()].max, m)
		case *wire.AddPartitionsToTxnRequest:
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

// leaks asks for what exists and for what does not, by every key in every version, and gives the keys whose answers tell one from the other.
func (f *fixture) leaks(t *testing.T, user string, id wire.UUID) map[wire.Key]string {
	found := map[wire.Key]string{}
	here, there := asking("hidden", id), asking("absent", wire.UUID{9})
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
				found[m.Key()] = fmt.Sprintf("version %d tells a name: %q", v, got)
			}
			got = bytes.ReplaceAll(got, []byte("hidden"), []byte("absent"))
			if byID := bytes.Contains(frame, id[:]); !byID && !bytes.Equal(got, want) {
				found[m.Key()] = fmt.Sprintf("version %d: what exists is answered\n%q\nand what does not\n%q", v, got, want)
			}
		}
	}
	return found
}

// TestNothingLeaks: who has no rights gets the same answers whether or not what he asks for exists. Only by the ID of a topic can he tell, which
// is no secret; its name is.
func TestNothingLeaks(t *testing.T) {
	f := newFixture(t)
	f.AutoCreate = true
	f.guard(t, acl.Options{})
	id := f.furnish(t, "hidden")
	for _, group := range []string{"own", "hidden-re", "absent-re"} {
		f.allow(t, "member", acl.Group, group, acl.All)
	}
	f.allow(t, "member", acl.TransactionalID, "own", acl.Write)
	for _, user := range []string{"nobody", "member"} {
		for k, what := range f.leaks(t, user, id) {
			t.Errorf("%s, %v, %s", user, k, what)
		}
	}
	if n := len(f.Topics.All()); n != 3 { // it, and two of the broker's own
		t.Errorf("there are %d topics now", n)
	}
}

// TestNeeds holds the handlers to what the table says that they need: with all of that nothing is refused, and without any one of it, or of two
// where either will do, something is, or is left out.
func TestNeeds(t *testing.T) {
	for _, r := range Served() {
		needs := table[r.Key].permissions
		if needs == nil {
			t.Errorf("%v is served, and nobody says what it needs", r.Key)
		}
		whole := rightsAnswer(t, r.Key, needs)
		if whole.refused > 0 {
			t.Errorf("%v is refused to who has %v", r.Key, needs)
		}
		for i, right := range needs {
			left := slices.Delete(slices.Clone(needs), i, i+1)
			if right.when == either {
				if rightsAnswer(t, r.Key, left).refused > 0 {
					t.Errorf("%v is refused to who has %v", r.Key, left)
				}
				left = slices.Delete(left, i, i+1)
			} else if i > 0 && needs[i-1].when == either {
				if rightsAnswer(t, r.Key, left).refused > 0 {
					t.Errorf("%v is refused to who has %v", r.Key, left)
				}
				continue
			}
			if got := rightsAnswer(t, r.Key, left); got == whole {
				t.Errorf("%v is answered the same without %v", r.Key, needs[i:i+1])
			}
		}
	}
}

// impression is what an answer shows of rights.
type impression struct {
	refused int   // codes that say that one is lacking
	shown   int   // names of what is there
	bits    int64 // operations that are allowed
}

// rightsAnswer has a fresh broker asked by who has some rights on everything.
func rightsAnswer(t *testing.T, k wire.Key, has permissions) (seen impression) {
	f := newFixtureSized(t, disk.NewMem(), 64<<10)
	f.AutoCreate = true
	f.guard(t, acl.Options{})
	id := f.furnish(t, "hidden")
	for _, r := range has {
		name := acl.Wildcard
		if r.on == acl.Cluster {
			name = acl.ClusterName
		}
		f.allow(t, "some", r.on, name, r.op)
	}
	for _, m := range asking("hidden", id) {
		versions := []int16{table[k].max}
		switch k { // which asks for something else, or tells more
		case wire.KeyAddPartitionsToTxn:
			versions = append(versions, 3)
		case wire.KeyMetadata:
			versions = append(versions, 9)
		}
		for _, v := range versions {
			if m.Key() != k {
				continue
			}
			out := f.raw(t, f.as("some"), v, m)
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
			seen.look(reflect.ValueOf(resp).Elem())
		}
	}
	return seen
}

var refusals = []wire.ErrorCode{
	wire.CodeTopicAuthorizationFailed, wire.CodeGroupAuthorizationFailed, wire.CodeClusterAuthorizationFailed, wire.CodeTransactionalIDAuthorizationFailed,
}

func (s *impression) look(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			s.look(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			s.look(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if strings.HasSuffix(v.Type().Field(i).Name, "AuthorizedOperations") {
				s.bits += v.Field(i).Int()
			} else if v.Type().Field(i).IsExported() {
				s.look(v.Field(i))
			}
		}
	default:
		if code, ok := v.Interface().(wire.ErrorCode); ok && slices.Contains(refusals, code) {
			s.refused++
		}
	}
}

// FuzzNothingLeaks: whatever bytes somebody without rights sends, no name comes back that he did not send.
func FuzzNothingLeaks(f *testing.F) {
	for _, m := range asking("absent", wire.UUID{9}) {
		for v := table[m.Key()].min; v <= table[m.Key()].max; v++ {
			if wire.Supported(m.Key(), v) == nil {
				f.Add(frameOf(v, m))
			}
		}
	}
	fx := newFixture(f)
	fx.guard(f, acl.Options{})
	fx.furnish(f, "hidden")
	fx.Logger = slog.New(slog.DiscardHandler)
	fx.Security.Audit = audit.New(nil, false)
	f.Fuzz(func(t *testing.T, frame []byte) {
		fx.session = fx.as("nobody")
		if out, _ := fx.do(t.Context(), frame); bytes.Contains(out, []byte("hidden")) && !bytes.Contains(frame, []byte("hidden")) {
			t.Errorf("%q is answered %q", frame, out)
		}
	})
}

// TestForwardedIsWrittenDown: the audit log of the broker that answers says who the client is, as the broker knows it to which it came.
func TestForwardedIsWrittenDown(t *testing.T) {
	f := newFixture(t)
	var logs strings.Builder
	f.Security.Audit = audit.New(slog.New(slog.NewTextHandler(&logs, nil)), false)
	asked := caller{session: &session{s: &Server{Options: Options{NodeID: 2}}}, client: "cli", id: &Identity{
		Principal: "User:alice", Host: netip.MustParseAddr("10.0.0.7"), Listener: "CLIENTS", Mechanism: "SCRAM-SHA-512"}}
	name := "c"
	request := wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
		Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: &name}}, Ops: []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1000}}}}}
	if _, err := f.Forwarded(t.Context(), asked.asForwarded(), frameOf(1, &request)); err != nil {
		t.Fatal(err)
	}
	if want := "audit.principal=User:alice audit.mechanism=SCRAM-SHA-512 audit.address=10.0.0.7 audit.listener=CLIENTS"; !strings.Contains(logs.String(), want) || !strings.Contains(logs.String(), "audit.via_broker=2") {
		t.Errorf("written down is %s", logs.String())
	}
}

// TestForwardedWithoutAnswer: nobody is told of records that are sent with acks=0, by whatever way they come.
func TestForwardedWithoutAnswer(t *testing.T) {
	f := newFixture(t)
	if got, err := f.Forwarded(t.Context(), rpc.Caller{Super: true}, frameOf(9, &wire.ProduceRequest{})); err != nil || len(got) > 0 {
		t.Errorf("%x, %v", got, err)
	}
}

// TestForwardedIsBound: who may not do something where it came by may not do it by a controller whose own clients may do everything.
func TestForwardedIsBound(t *testing.T) {
	f := newFixture(t)
	there := newFixture(t) // the broker to which clients come
	there.guard(t, acl.Options{Super: []string{"User:admin"}})
	f.Security.ForwardedAuthorizer = NewAuthorizer(acl.Options{})
	t.Cleanup(f.Store.Watch(f.Security.ForwardedAuthorizer.Follow))
	for user, want := range map[string]wire.ErrorCode{"mallory": wire.CodeTopicAuthorizationFailed, "admin": wire.CodeNone} {
		s := &session{s: there.Server}
		s.setIdentity(&Identity{Principal: "User:" + user, Host: netip.MustParseAddr("10.0.0.7")})
		request := wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "of-" + user, NumPartitions: 1, ReplicationFactor: 1}}, TimeoutMs: 1000}
		got, err := f.Forwarded(t.Context(), s.caller.asForwarded(), frameOf(5, &request))
		if err != nil {
			t.Fatal(err)
		}
		_, body, err := wire.DecodeResponseHeader(got, wire.KeyCreateTopics, 5)
		var resp wire.CreateTopicsResponse
		if err = errors.Join(err, wire.Decode(&resp, 5, body)); err != nil || resp.Topics[0].ErrorCode != want {
			t.Errorf("%s is told %v, %v; want %v", user, resp.Topics[0].ErrorCode, err, want)
		}
	}
}
