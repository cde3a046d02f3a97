//go:build clients

package api

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/wire"
)

// unlikeKafka lists the keys whose denials deliberately differ from Kafka's.
var unlikeKafka = map[wire.Key]string{
	wire.KeyCreateDelegationToken:      "delegation tokens are not supported, so no permission is checked",
	wire.KeyRenewDelegationToken:       "a missing token's expiry time is -1, not 0",
	wire.KeyExpireDelegationToken:      "a missing token's expiry time is -1, not 0",
	wire.KeyListPartitionReassignments: "a denial does not echo the request",
	wire.KeyAPIVersions:                "versions and features are StreamBus's own",
}

// startKafkaWithACLs runs Apache Kafka with its authorizer. It returns a SASL/PLAIN listener for users with the
// password pw, and one for a super user.
func startKafkaWithACLs(t *testing.T) (users, admin string) {
	t.Helper()
	jars, err := filepath.Abs("../../../../bin/clients/kafka-4")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(jars, ".made")); err != nil {
		t.Fatalf("Kafka's jars are missing; make test-clients installs them: %v", err)
	}
	ports := freeport.Find(t, 2)
	users, admin = child.Loopback(ports[0]), child.Loopback(ports[1])
	cmd, err := child.Kafka{Jars: jars, Dir: t.TempDir(),
		Listeners: []child.Listener{{Name: "PLAINTEXT", Addr: admin}, {Name: "USERS", Addr: users, Protocol: "SASL_PLAINTEXT"}},
		Settings: []string{
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
			"sasl.enabled.mechanisms=PLAIN",
			"listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
				`user_outsider="pw" user_member="pw";`,
		},
	}.Command(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	kafka := launch.Run(t, cmd)
	for _, addr := range []string{users, admin} {
		if err := kafka.AwaitListener(t.Context(), addr); err != nil {
			t.Fatal(err)
		}
	}
	return users, admin
}

// kafkaConn is a connection to Kafka.
type kafkaConn struct{ net.Conn }

func connect(t *testing.T, addr, user string) kafkaConn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	k := kafkaConn{c}
	if user != "" {
		k.call(t, 1, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")})
		k.call(t, 2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("\x00" + user + "\x00pw")})
	}
	return k
}

func (c kafkaConn) call(t *testing.T, version int16, m wire.Message) []byte {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	h := wire.RequestHeader{Key: m.Key(), Version: version, CorrelationID: 7, ClientID: "test", HasClientID: true}
	if _, err := c.Write(wire.AppendRequestFrame(nil, h, m)); err != nil {
		t.Fatalf("%v %d: %v", m.Key(), version, err)
	}
	out := make([]byte, 4)
	if _, err := io.ReadFull(c, out); err != nil {
		t.Fatalf("%v %d: %v", m.Key(), version, err)
	}
	out = append(out, make([]byte, binary.BigEndian.Uint32(out))...)
	if _, err := io.ReadFull(c, out[4:]); err != nil {
		t.Fatalf("%v %d: %v", m.Key(), version, err)
	}
	return out
}

// A user without permissions, or with only its own group and transactional ID, is denied exactly as by Apache Kafka:
// for each key and version, field by field.
func TestDenialsMatchKafka(t *testing.T) {
	addr, admin := startKafkaWithACLs(t)
	f := newFixture(t)
	f.AutoCreate = true
	f.enableACLs(t, acl.Options{})
	operator := connect(t, admin, "")
	for _, on := range []acl.Type{acl.Group, acl.TransactionalID} {
		f.allow(t, "member", on, "own", acl.All)
		operator.call(t, 3, &wire.CreateACLsRequest{Creations: []wire.CreateACLsRequestCreation{{ResourceType: int8(on), ResourceName: "own",
			PatternType: int8(acl.Literal), Principal: "User:member", Host: "*", Operation: int8(acl.All),
			PermissionType: int8(acl.Allow)}}})
	}
	other := cmp.FilterPath(func(p cmp.Path) bool { // cluster-specific fields and message texts
		field := p.Last().String()
		return strings.HasSuffix(field, "ErrorMessage") || strings.HasSuffix(field, "ClusterID") || strings.HasSuffix(field, "Brokers") ||
			strings.HasSuffix(field, "ControllerID") || strings.HasSuffix(field, "ThrottleTimeMs") || field == ".held"
	}, cmp.Ignore())
	for _, user := range []string{"outsider", "member"} {
		kafka := connect(t, addr, user)
		for _, m := range sampleRequests("absent", wire.UUID{9}) {
			k := m.Key()
			if unlikeKafka[k] != "" || k == wire.KeySASLHandshake || k == wire.KeySASLAuthenticate ||
				user == "member" && k == wire.KeyOffsetFetch {
				continue // Kafka has no coordinator yet for a new group
			}
			if all, ok := m.(*wire.DescribeUserSCRAMCredentialsRequest); ok && all.Users == nil {
				continue // Kafka never responds to it
			}
			for v := table[k].min; v <= table[k].max; v++ {
				if wire.Supported(k, v) != nil {
					continue
				}
				want, ours := read(t, k, v, kafka.call(t, v, m)), read(t, k, v, f.raw(t, f.as(user), v, m))
				if diff := cmp.Diff(want, ours, other, cmpopts.EquateEmpty(),
					cmp.Exporter(func(reflect.Type) bool { return true })); diff != "" {
					t.Errorf("%s, %v %d (-Kafka +StreamBus):\n%s", user, k, v, diff)
				}
			}
		}
	}
}

func read(t *testing.T, k wire.Key, version int16, out []byte) wire.Message {
	t.Helper()
	resp := wire.NewResponse(k)
	_, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], k, version)
	if err == nil {
		err = wire.Decode(resp, version, body)
	}
	if err != nil {
		t.Fatalf("%v %d: %v", k, version, err)
	}
	return resp
}
