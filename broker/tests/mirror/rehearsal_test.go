package mirror

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// startSecuredSite returns a cluster as its superuser sees it, and a client of the user mirror, who has some ACLs.
func startSecuredSite(t *testing.T, acls []admin.ACL) (*site, *admin.Client) {
	broker := harness.StartSASL(t, harness.MemDir(t))
	broker.CreateUser("mirror", "secret", kadm.ScramSha512)
	s := newSite(t, broker.Endpoint)
	_, err := s.CreateACLs(s.ctx, acls)
	s.must(err)
	c, err := admin.Connect(admin.Options{Brokers: []string{broker.Address("SASL_PLAINTEXT").String()},
		User: "mirror", Password: "secret", Timeout: harness.Timeout / 4})
	s.must(err)
	t.Cleanup(c.Close)
	return s, c
}

// Each permission is revoked in turn from a mirror that has caught up. The applications then go on between the rehearsal and
// the command itself, which must agree, and must open all topics or none.
func TestRehearsalAgreesWithoutEachPermission(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, target, err := admin.MirrorACLs(standbyOptions, "User:mirror")
	if err != nil {
		t.Fatal(err)
	}
	type command = func(*admin.Client, context.Context, *admin.Client, admin.MirrorOptions) ([]admin.Result, error)
	run := func(name string, command command, source []admin.ACL, revoke func(a, b *site)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, from := startSecuredSite(t, source)
			b, to := startSecuredSite(t, target)
			a.create(nil, "t", "u")
			a.setACL("ALLOW", "app", "ALL", "TOPIC", "*")
			a.setACL("ALLOW", "app", "READ", "GROUP", "g")
			a.write("t", "one")
			a.commit("g", "t", 1)
			rehearsal := standbyOptions
			rehearsal.Rehearse = true
			_, err := command(to, b.ctx, from, rehearsal)
			b.must(err)
			revoke(a, b)

			_, rehearsed := command(to, b.ctx, from, rehearsal)
			_, verified := to.VerifyMirror(b.ctx, from, standbyOptions)
			b.wantFenced("t")
			a.write("t", "two")
			a.commit("g", "t", 2)
			done, err := command(to, b.ctx, from, standbyOptions)
			t.Log("result:", err)
			if (rehearsed == nil) != (err == nil) || (strings.HasPrefix(name, "cutover") && (verified == nil) != (err == nil)) {
				t.Fatalf("rehearsal: %v\nverification: %v", rehearsed, verified)
			}
			if err == nil && len(done) == 2 {
				b.write("t", "three")
				b.want("t", "one two three")
				return
			}
			b.wantFenced("t")
			b.wantFenced("u")
			a.write("t", "three")
		})
	}
	each := func(name string, command command, source, revoked []admin.ACL, side int) {
		for _, acl := range revoked {
			run(strings.Join([]string{name, acl.Operation, acl.Resource, acl.Name}, " "), command, source, func(a, b *site) {
				_, err := []*site{a, b}[side].DeleteACLs(a.ctx, acl)
				a.must(err)
			})
		}
	}
	each("cutover source", (*admin.Client).Cutover, source, source, 0)
	each("cutover target", (*admin.Client).Cutover, source, target, 1)
	run("switch", (*admin.Client).SwitchMirror, target, func(_, _ *site) {})
	if testenv.Nightly() {
		each("switch source", (*admin.Client).SwitchMirror, target, target, 0)
		each("switch target", (*admin.Client).SwitchMirror, target, target, 1)
	}
}

// No waiver lets a cutover open only the topics that the target allows it to.
func TestCutoverOpensAllOrNone(t *testing.T) {
	t.Parallel()
	a, b := startMirroredSites(t, "orders", "payments")
	b.setACL("ALLOW", "*", "ALL", "TOPIC", "payments")
	b.setACL("DENY", "ANONYMOUS", "ALTER_CONFIGS", "TOPIC", "payments")
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Waive: []string{"access", "topic"}})
	wantError(t, err, "ALTER_CONFIGS on topic payments")
	b.wantFenced("orders")
}

// The topics and the state are as a cutover leaves them if it is killed after it has opened some topics, or all.
func TestCutoverResumes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, opened := range [][]string{{"t"}, {"t", "u"}} {
		t.Run(fmt.Sprint(opened), func(t *testing.T) {
			t.Parallel()
			a, b := startMirroredSites(t, "t", "u")
			_, err := b.severedAt(`"unfinished":true`).Cutover(b.ctx, a.Client, standbyOptions)
			wantError(t, err, "no topic was cut over")
			for _, topic := range opened {
				_, err = b.AlterSettings(b.ctx, admin.Resource{Topic: topic}, map[string]string{"mirror.enable": "false"}, nil, false)
				b.must(err)
				b.write(topic, "new")
			}
			if done, err := b.Cutover(b.ctx, a.Client, standbyOptions); err != nil || len(done) != 2 {
				t.Fatalf("cut over %v: %v", done, err)
			}
			b.write("u", "open")
			_, err = b.Cutover(b.ctx, a.Client, standbyOptions)
			wantError(t, err, "already been cut over")
		})
	}
}

// severedAt returns a client that sends nothing after the first request that contains a text, like a killed process.
func (s *site) severedAt(text string) *admin.Client {
	var severed atomic.Bool
	return s.intercepted(func(request string) bool { return severed.CompareAndSwap(false, strings.Contains(request, text)) })
}

// intercepted returns a client that sends only the requests that admit accepts. An empty request stands for a new connection.
func (s *site) intercepted(admit func(request string) bool) *admin.Client {
	c, err := admin.Connect(admin.Options{Brokers: s.addrs, Timeout: harness.Timeout / 4, Dial: func(ctx context.Context) (net.Conn, error) {
		if !admit("") {
			return nil, errSevered
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addrs[0])
		return severable{conn, admit}, err
	}})
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

// errSevered is not retriable, so that the command ends without waiting for a timeout.
var errSevered error = kerr.SaslAuthenticationFailed

type severable struct {
	net.Conn
	admit func(request string) bool
}

func (c severable) Write(request []byte) (int, error) {
	if !c.admit(string(request)) {
		return 0, errSevered
	}
	return c.Conn.Write(request)
}
