package security

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

const groupsClaim = "sasl.oauthbearer.groups.claim.name=groups"

// createGroupACLs creates ACLs, each written as "allow team write orders" for a topic.
func createGroupACLs(t *testing.T, root *admin.Client, acls ...string) {
	t.Helper()
	var rules []admin.ACL
	for _, a := range acls {
		w := strings.Fields(a)
		rules = append(rules, admin.ACL{Permission: w[0], Principal: "Group:" + w[1], Operation: w[2], Resource: "topic",
			Name: w[3], Host: "*", Pattern: "LITERAL"})
	}
	if _, err := root.CreateACLs(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
}

// presentToken authenticates or re-authenticates a connection, and reports whether the broker accepts the token.
func presentToken(c *harness.RawConn, token string) bool {
	c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	var resp wire.SASLAuthenticateResponse
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")}, &resp)
	return resp.SessionLifetimeMs > 0
}

// validateCreate returns the result of validating a new topic, which only the controller does.
func validateCreate(c *harness.RawConn, topic string) wire.ErrorCode {
	var resp wire.CreateTopicsResponse
	c.Call(5, &wire.CreateTopicsRequest{ValidateOnly: true, TimeoutMs: int32(harness.Timeout.Milliseconds()),
		Topics: []wire.CreateTopicsRequestTopic{{Name: topic, NumPartitions: 1, ReplicationFactor: 1}}}, &resp)
	return resp.Topics[0].ErrorCode
}

// Each re-authentication replaces the connection's groups, and a change of settings does not disturb them.
func TestGroupsOfAConnection(t *testing.T) {
	t.Parallel()
	settings, sign := harness.NewSigner(t)
	b := harness.StartWeb(t, append(settings, "listener.name.sasl_plaintext.oauthbearer."+groupsClaim,
		"super.users=User:ANONYMOUS;Group:admins")...)
	createGroupACLs(t, b.Root, "allow team create orders", "deny interns create orders")
	if warning, err := b.Root.GroupACLsWarning(t.Context()); warning != "" || err != nil {
		t.Errorf("%q, %v", warning, err)
	}
	c := harness.Dial(t, b.SASLEndpoint)
	for i, x := range []struct {
		groups  any
		allowed bool
	}{
		{[]string{"team", "interns"}, false}, {[]string{"staff", "team"}, true}, {nil, false}, {"team", true}, {"Team", false},
		{[]string{"admins", "interns"}, true}, {[]string{}, false},
	} {
		if !presentToken(c, sign(map[string]any{"groups": x.groups})) {
			t.Fatalf("a token with the groups %v is refused", x.groups)
		}
		if _, err := b.Root.AlterSettings(t.Context(), admin.Resource{},
			map[string]string{"log.retention.ms": fmt.Sprint(1e9 + int64(i))}, nil, false); err != nil {
			t.Fatal(err)
		}
		if code := validateCreate(c, "orders"); (code == wire.CodeNone) != x.allowed {
			t.Errorf("a member of %v: %v", x.groups, code)
		}
	}
	b.WantLog("authenticated", "audit.groups=interns,team")
	b.WantLog("access denied", "denied by: deny Group:interns create")
	if presentToken(c, sign(map[string]any{"_claim_names": map[string]string{"groups": "src1"}})) {
		t.Error("a token whose groups are unknown is accepted")
	}
	b.WantLog("authentication failed", "beyond 200 groups", "user=alice")
	if strings.Contains(b.Logs.String(), "matches no request") {
		t.Errorf("the broker warns of valid ACLs:\n%s", b.Logs)
	}
}

// Without the setting, stored ACLs for groups stay without effect, and the broker and the admin client say so.
func TestGroupsAreOffByDefault(t *testing.T) {
	t.Parallel()
	settings, sign := harness.NewSigner(t)
	b := harness.StartWeb(t, settings...)
	createGroupACLs(t, b.Root, "allow team create orders")
	b.WantLog("ACL matches no request", "sasl.oauthbearer.groups.claim.name")
	if warning, err := b.Root.GroupACLsWarning(t.Context()); !strings.Contains(warning, "no listener sets") || err != nil {
		t.Errorf("%q, %v", warning, err)
	}
	c := harness.Dial(t, b.SASLEndpoint)
	if !presentToken(c, sign(map[string]any{"groups": "team"})) || validateCreate(c, "orders") != wire.CodeTopicAuthorizationFailed {
		t.Error("the token is refused, or its group counts")
	}
}

// Groups count on every broker, so also where it asks the controller, a partition's leader or the registry's leader.
func TestGroupsInCluster(t *testing.T) {
	t.Parallel()
	settings, sign := harness.NewSigner(t)
	c := harness.NewCluster(t, harness.MemDir, append(settings, harness.AnyWeb, groupsClaim, "super.users=User:ANONYMOUS",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,BROKERS:PLAINTEXT")...)
	for i, port := range freeport.Find(t, 3) {
		c.Settings[i] = append(c.Settings[i], fmt.Sprintf("listeners=%s,SASL_PLAINTEXT://127.0.0.1:%d", c.Members[i].Listeners(), port))
	}
	c.StartAll()
	root := harness.Connect(t, c.Brokers[0].Endpoint)
	harness.WebBroker{SASLBroker: &harness.SASLBroker{Broker: c.Brokers[0]}, Root: root}.SeedTopic("orders", "first-record")
	createGroupACLs(t, root, "allow team all orders", "allow team create fresh", "deny interns create fresh",
		"deny interns read orders", "deny interns write orders")
	for _, b := range c.Brokers {
		testenv.Eventually(t, "the broker has the topic and the ACLs", func() bool {
			team := b.Visitor().With("Authorization", "Bearer "+sign(map[string]any{"groups": "team"}))
			return strings.Contains(team.Get("/console/topics/orders").Text(), "first-record")
		})
		for _, groups := range [][]string{{"team"}, {"team", "interns"}, {"staff"}} {
			allowed, token := slices.Equal(groups, []string{"team"}), sign(map[string]any{"groups": groups})
			conn, v := harness.Dial(t, b.Address("SASL_PLAINTEXT").String()), b.Visitor().With("Authorization", "Bearer "+token)
			if !presentToken(conn, token) {
				t.Fatal("the token is refused")
			}
			status := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[allowed]
			if code := validateCreate(conn, "fresh"); (code == wire.CodeNone) != allowed {
				t.Errorf("%v creates a topic: %v", groups, code)
			}
			v.Get("/console/topics/orders/records/0/0/value").Want(status)
			if found := strings.Contains(v.Get("/console/topics/orders").Text(), "first-record"); found != allowed {
				t.Errorf("%v finds the record: %t", groups, found)
			}
			var registered harness.WebPage
			testenv.Eventually(t, "the registry has a leader", func() bool {
				registered = v.With("Content-Type", "application/json").Send(http.MethodPost, "/subjects/orders-value/versions", `{"schema": "\"int\""}`)
				return registered.StatusCode < http.StatusInternalServerError
			})
			registered.Want(status)
		}
	}
	check := "/console/access/check?user=alice&operation=read&resource=topic&name=orders&groups="
	c.Brokers[0].Visitor().Get(check+"team").Want(http.StatusOK, "allowed by: allow Group:team")
	c.Brokers[0].Visitor().Get(check+"team%3B+interns").Want(http.StatusOK, "denied by: deny Group:interns", "--member-of interns")
}
