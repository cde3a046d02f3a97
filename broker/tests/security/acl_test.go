package security

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// A client may do exactly what ACLs allow, also after a restart.
func TestACLsAuthorizeClients(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, harness.EnforceACLs, "super.users=User:ANONYMOUS")
	b.CreateACL(true, kmsg.ACLOperationWrite, "orders")
	for _, topic := range []string{"orders", "secrets"} {
		if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	b.Stop()

	b = harness.Start(t, dir, harness.EnforceACLs)
	topics, err := b.Admin().ListTopics(t.Context())
	if err != nil || len(topics) != 1 || !topics.Has("orders") {
		t.Errorf("visible topics: %v, %v", topics.Names(), err)
	}
	c := b.Client()
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "secrets", Value: []byte("x")}).FirstErr(); !errors.Is(err,
		kerr.TopicAuthorizationFailed) {
		t.Error(err)
	}
	if logs := b.Logs.String(); !strings.Contains(logs,
		`audit.allow_it="streambus acl create --allow User:ANONYMOUS --operation describe --topic secrets"`) {
		t.Errorf("the log does not suggest the missing ACL:\n%s", logs)
	}
	made, err := b.Admin().CreateACLs(t.Context(),
		kadm.NewACLs().Clusters().Operations(kmsg.ACLOperationAll).Allow("User:ANONYMOUS").AllowHosts())
	if err != nil || len(made) != 1 || !errors.Is(made[0].Err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("an unauthorized client created an ACL: %v, %v", made, err)
	}
	b.Stop()

	if b = harness.Start(t, dir); !strings.Contains(b.Logs.String(), "ACLs are not enforced") {
		t.Error("no warning that ACLs are no longer enforced")
	}
}

func TestCanStopDoesNotPassBlind(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, harness.EnforceACLs, "super.users=User:ANONYMOUS")
	b.CreateACL(true, kmsg.ACLOperationAll, "orders")
	rule := kadm.NewACLs().Clusters().Operations(kmsg.ACLOperationDescribe).ResourcePatternType(kadm.ACLPatternLiteral).
		Allow("User:ANONYMOUS").AllowHosts()
	if _, err := b.Admin().CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	brokers, err := b.Admin().ListBrokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id := brokers[0].NodeID
	if err := harness.Connect(t, b.Endpoint).CanStop(t.Context(), id, admin.StopOptions{}); err != nil {
		t.Errorf("as a superuser: %v", err)
	}
	b.Stop()

	operator := harness.Connect(t, harness.Start(t, dir, harness.EnforceACLs).Endpoint)
	err = operator.CanStop(t.Context(), id, admin.StopOptions{Wait: time.Hour})
	if !errors.Is(err, admin.ErrUnsafeToStop) || !strings.Contains(err.Error(), "on topic *") || !strings.Contains(err.Error(), "--waive topics") {
		t.Errorf("with hidden topics: %v", err)
	}
	if err := operator.CanStop(t.Context(), id, admin.StopOptions{WaiveTopics: true}); err != nil {
		t.Errorf("with the waiver: %v", err)
	}
}

func TestCanStopNeedsTheMinISRs(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.EnforceACLs, "allow.everyone.if.no.acl.found=true")
	if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	b.CreateACL(true, kmsg.ACLOperationDescribe, "*")
	brokers, err := b.Admin().ListBrokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	operator, id := harness.Connect(t, b.Endpoint), brokers[0].NodeID
	err = operator.CanStop(t.Context(), id, admin.StopOptions{})
	if !errors.Is(err, admin.ErrUnsafeToStop) || !strings.Contains(err.Error(), "get DESCRIBE_CONFIGS on topic *") {
		t.Errorf("without DESCRIBE_CONFIGS: %v", err)
	}
	if err := operator.CanStop(t.Context(), id, admin.StopOptions{WaiveTopics: true}); err != nil {
		t.Errorf("with the waiver: %v", err)
	}
}

func TestCanStopNeedsTheBrokersProblems(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.EnforceACLs, "allow.everyone.if.no.acl.found=true")
	operator := harness.Connect(t, c.Brokers[0].Endpoint)
	if err := operator.CanStop(t.Context(), 1, admin.StopOptions{Wait: harness.Timeout}); err != nil {
		t.Fatalf("without ACLs: %v", err)
	}
	rule := kadm.NewACLs().Clusters().Operations(kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationClusterAction).
		ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").AllowHosts()
	if _, err := c.Brokers[0].Admin().CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	rule = kadm.NewACLs().Clusters().Operations(kmsg.ACLOperationDescribeConfigs).
		ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts()
	if _, err := c.Brokers[0].Admin().CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	if err := operator.CanStop(t.Context(), 1, admin.StopOptions{Wait: harness.Timeout}); err != nil {
		t.Fatalf("without DESCRIBE_CONFIGS, on a healthy cluster: %v", err)
	}
	if _, err := operator.Demote(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the check names the missing ACL and the waiver", func() bool {
		err := operator.CanStop(t.Context(), 1, admin.StopOptions{WaiveTopics: true})
		return errors.Is(err, admin.ErrUnsafeToStop) && strings.Contains(err.Error(), "DESCRIBE_CONFIGS on the cluster") &&
			strings.Contains(err.Error(), "--waive health")
	})
	if err := operator.CanStop(t.Context(), 1, admin.StopOptions{Wait: harness.Timeout, WaiveHealth: true}); err != nil {
		t.Errorf("with the waiver: %v", err)
	}
}

// ACLs and quotas apply to the authenticated principal, not to the client ID.
func TestACLsAndQuotasApplyToPrincipal(t *testing.T) {
	t.Parallel()
	l := harness.StartSASL(t, harness.MemDir(t))
	if _, err := l.Admin().CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	users := []string{"alice", "bob", "mallory"}
	for _, name := range users {
		l.CreateUser(name, "secret")
	}
	rule := kadm.NewACLs().Topics("t").Operations(kmsg.ACLOperationWrite).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice",
		"User:bob").AllowHosts()
	if _, err := l.Admin().CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	a := harness.Connect(t, l.Endpoint)
	if _, err := a.AlterQuotas(t.Context(), admin.Entity{"user": "alice"},
		map[string]float64{"producer_byte_rate": 5000}, nil, false); err != nil {
		t.Fatal(err)
	}
	for _, name := range users {
		h := &harness.ThrottleCounter{}
		c := harness.Client(t, l.SASLEndpoint, kgo.SASL(scram.Auth{User: name, Pass: "secret"}.AsSha512Mechanism()),
			kgo.ClientID("alice"), kgo.WithHooks(h), kgo.DefaultProduceTopic("t"))
		err := c.ProduceSync(harness.Context(t), kgo.SliceRecord([]byte(strings.Repeat("x", 100_000)))).FirstErr()
		if name == "mallory" != errors.Is(err, kerr.TopicAuthorizationFailed) || name != "mallory" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if held := h.N.Load() > 0; held != (name == "alice") {
			t.Errorf("%s with client ID alice: throttled is %t", name, held)
		}
	}
	l.WantLog("access denied", "audit.principal=User:mallory", "audit.mechanism=SCRAM-SHA-512",
		"audit.listener=SASL_PLAINTEXT", "audit.client=alice")
}

// A CIDR range is enforced after a restart, and an ACL with a host name is reported.
func TestCIDRACLs(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, harness.EnforceACLs, "super.users=User:ANONYMOUS")
	create := func(rule *kadm.ACLBuilder, topic string) error {
		made, err := b.Admin().CreateACLs(t.Context(),
			rule.Topics(topic).Operations(kmsg.ACLOperationWrite).ResourcePatternType(kadm.ACLPatternLiteral))
		if err != nil {
			t.Fatal(err)
		}
		return made[0].Err
	}
	allow := func(host string) *kadm.ACLBuilder { return kadm.NewACLs().Allow("User:*").AllowHosts(host) }
	deny := func(host string) *kadm.ACLBuilder { return kadm.NewACLs().Deny("User:*").DenyHosts(host) }
	_, err := b.Admin().CreateTopics(t.Context(), 1, 1, nil, "open", "closed")
	if err := errors.Join(err, create(allow("127.0.0.0/8"), "*"), create(deny("127.0.0.0/24"), "closed"),
		create(deny("10.0.0.0/8"), "open"), create(deny("localhost"), "open")); err != nil {
		t.Fatal(err)
	}
	if err := create(deny("127.0.0.0/33"), "open"); !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("a malformed range: %v", err)
	}
	b.WantLog("ACL matches no request", "from localhost")
	b.Stop()

	b = harness.Start(t, dir, harness.EnforceACLs)
	b.WantLog("ACL matches no request", "from localhost")
	for topic, want := range map[string]error{"open": nil, "closed": kerr.TopicAuthorizationFailed} {
		if err := b.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("produce to %s: %v, want %v", topic, err, want)
		}
	}
}
