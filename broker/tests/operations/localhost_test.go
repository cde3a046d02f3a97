package operations

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLocalhostOverIPv6(t *testing.T) {
	t.Parallel()
	ports := freeport.Find(t, 4)
	v6 := func(i int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv6loopback, Port: ports[i]} }
	other, err := net.ListenTCP("tcp", v6(3))
	if err != nil {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	defer other.Close()

	b := harness.Start(t, harness.MemDir(t), fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", ports[0]),
		fmt.Sprint("http.listeners=http://127.0.0.1:", ports[1]), fmt.Sprint("web.listeners=http://127.0.0.1:", ports[2]))
	harness.Must(t, harness.SendAPIVersions(harness.Dial(t, v6(0).String())))
	for i, path := range map[int]string{1: "/metrics", 2: "/subjects"} {
		if code, body := harness.HTTPGet(t, v6(i), path); code != http.StatusOK {
			t.Errorf("%s: %d, %s", path, code, body)
		}
	}
	b.Stop()

	// The port is free again, and a listener that is configured for it takes precedence.
	harness.Start(t, harness.MemDir(t), fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,SIX://%s", ports[0], v6(0)),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SIX:PLAINTEXT")

	// Another program on ::1 does not keep the broker from serving IPv4.
	b = harness.Start(t, harness.MemDir(t), fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", ports[3]))
	harness.Must(t, harness.SendAPIVersions(harness.Dial(t, b.Endpoint)))
	b.WantLog("in use on ::1")
}

func TestACLsForLocalhostApplyOverIPv6(t *testing.T) {
	t.Parallel()
	probe, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	probe.Close()
	b := harness.Start(t, harness.MemDir(t), harness.EnforceACLs, "allow.everyone.if.no.acl.found=true")
	b.CreateTopic("orders")
	b.CreateACL(true, kadm.OpDescribe, "orders")
	_, err = b.Admin().CreateACLs(harness.Context(t), kadm.NewACLs().Topics("orders").Operations(kadm.OpDescribe).
		ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:ANONYMOUS").DenyHosts("127.0.0.1"))
	harness.Must(t, err)

	overIPv6 := b.Client(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", strings.Replace(b.Endpoint, "127.0.0.1", "[::1]", 1))
	}))
	if m, err := kadm.NewClient(overIPv6).Metadata(harness.Context(t), "orders"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the client has evaded the denial: %v, %v", m.Topics, err)
	}
}
