package broker_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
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
func (c *rawConn) presentToken(token string) bool {
	c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	var resp wire.SASLAuthenticateResponse
	c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")}, &resp)
	return resp.SessionLifetimeMs > 0
}

// mayCreate returns the result of validating a new topic, which only the controller does.
func (c *rawConn) mayCreate(topic string) wire.ErrorCode {
	var resp wire.CreateTopicsResponse
	c.call(5, &wire.CreateTopicsRequest{ValidateOnly: true, TimeoutMs: int32(testTimeout.Milliseconds()),
		Topics: []wire.CreateTopicsRequestTopic{{Name: topic, NumPartitions: 1, ReplicationFactor: 1}}}, &resp)
	return resp.Topics[0].ErrorCode
}

// Each re-authentication replaces the connection's groups, and a change of settings does not disturb them.
func TestGroupsOfAConnection(t *testing.T) {
	t.Parallel()
	settings, sign := signer(t)
	b := startWeb(t, append(settings, "listener.name.sasl_plaintext.oauthbearer."+groupsClaim, "super.users=User:ANONYMOUS;Group:admins")...)
	createGroupACLs(t, b.root, "allow team create orders", "deny interns create orders")
	if warning, err := b.root.GroupACLsWarning(t.Context()); warning != "" || err != nil {
		t.Errorf("%q, %v", warning, err)
	}
	c := dial(t, b.saslAddr)
	for i, x := range []struct {
		groups  any
		allowed bool
	}{
		{[]string{"team", "interns"}, false}, {[]string{"staff", "team"}, true}, {nil, false}, {"team", true}, {"Team", false},
		{[]string{"admins", "interns"}, true}, {[]string{}, false},
	} {
		if !c.presentToken(sign(map[string]any{"groups": x.groups})) {
			t.Fatalf("a token with the groups %v is refused", x.groups)
		}
		if _, err := b.root.AlterSettings(t.Context(), admin.Resource{},
			map[string]string{"log.retention.ms": fmt.Sprint(1e9 + int64(i))}, nil, false); err != nil {
			t.Fatal(err)
		}
		if code := c.mayCreate("orders"); (code == wire.CodeNone) != x.allowed {
			t.Errorf("a member of %v: %v", x.groups, code)
		}
	}
	b.wantLog("authenticated", "audit.groups=interns,team")
	b.wantLog("access denied", "denied by: deny Group:interns create")
	if c.presentToken(sign(map[string]any{"_claim_names": map[string]string{"groups": "src1"}})) {
		t.Error("a token whose groups are unknown is accepted")
	}
	b.wantLog("authentication failed", "beyond 200 groups", "user=alice")
	if strings.Contains(b.logs.String(), "matches no request") {
		t.Errorf("the broker warns of valid ACLs:\n%s", b.logs)
	}
}

// Without the setting, stored ACLs for groups stay without effect, and the broker and the admin client say so.
func TestGroupsAreOffByDefault(t *testing.T) {
	t.Parallel()
	settings, sign := signer(t)
	b := startWeb(t, settings...)
	createGroupACLs(t, b.root, "allow team create orders")
	b.wantLog("ACL matches no request", "sasl.oauthbearer.groups.claim.name")
	if warning, err := b.root.GroupACLsWarning(t.Context()); !strings.Contains(warning, "no listener sets") || err != nil {
		t.Errorf("%q, %v", warning, err)
	}
	c := dial(t, b.saslAddr)
	if !c.presentToken(sign(map[string]any{"groups": "team"})) || c.mayCreate("orders") != wire.CodeTopicAuthorizationFailed {
		t.Error("the token is refused, or its group counts")
	}
}

// Groups count on every broker, so also where it asks the controller, a partition's leader or the registry's leader.
func TestGroupsInCluster(t *testing.T) {
	t.Parallel()
	settings, sign := signer(t)
	c := newCluster(t, memDir, append(settings, anyWeb, groupsClaim, "super.users=User:ANONYMOUS",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,BROKERS:PLAINTEXT")...)
	for i, port := range freeport.Find(t, 3) {
		c.sets[i] = append(c.sets[i], fmt.Sprintf("listeners=%s,SASL_PLAINTEXT://127.0.0.1:%d", c.members[i].Listeners(), port))
	}
	c.startAll()
	root := connect(t, c.brokers[0].addr)
	webBroker{&saslBroker{inProcess: c.brokers[0]}, root}.topic("orders", "first-record")
	createGroupACLs(t, root, "allow team all orders", "allow team create fresh", "deny interns create fresh",
		"deny interns read orders", "deny interns write orders")
	for _, b := range c.brokers {
		testenv.Eventually(t, "the broker has the topic and the ACLs", func() bool {
			team := b.visitor().with("Authorization", "Bearer "+sign(map[string]any{"groups": "team"}))
			return strings.Contains(team.get("/console/topics/orders").text(), "first-record")
		})
		for _, groups := range [][]string{{"team"}, {"team", "interns"}, {"staff"}} {
			allowed, token := slices.Equal(groups, []string{"team"}), sign(map[string]any{"groups": groups})
			conn, v := dial(t, b.Address("SASL_PLAINTEXT").String()), b.visitor().with("Authorization", "Bearer "+token)
			if !conn.presentToken(token) {
				t.Fatal("the token is refused")
			}
			status := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[allowed]
			if code := conn.mayCreate("fresh"); (code == wire.CodeNone) != allowed {
				t.Errorf("%v creates a topic: %v", groups, code)
			}
			v.get("/console/topics/orders/records/0/0/value").want(status)
			if found := strings.Contains(v.get("/console/topics/orders").text(), "first-record"); found != allowed {
				t.Errorf("%v finds the record: %t", groups, found)
			}
			var registered webPage
			testenv.Eventually(t, "the registry has a leader", func() bool {
				registered = v.with("Content-Type", "application/json").send(http.MethodPost, "/subjects/orders-value/versions", `{"schema": "\"int\""}`)
				return registered.StatusCode < http.StatusInternalServerError
			})
			registered.want(status)
		}
	}
	check := "/console/access/check?user=alice&operation=read&resource=topic&name=orders&groups="
	c.brokers[0].visitor().get(check+"team").want(http.StatusOK, "allowed by: allow Group:team")
	c.brokers[0].visitor().get(check+"team%3B+interns").want(http.StatusOK, "denied by: deny Group:interns", "--member-of interns")
}
