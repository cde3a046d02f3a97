package security

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These tests check, as a client, for vulnerabilities that other brokers have had. Each names its advisory. Those that
// concern a single request are in internal/server/api.

// A config value that refers to a file is rejected or kept as literal text (CVE-2024-31141, CVE-2025-27817).
func TestConfigValuesReadNoFiles(t *testing.T) {
	if testing.Short() {
		t.Skip("a thousand sequential requests give the race detector nothing to find")
	}
	// Not parallel: each request would wait for the time slices of the tests that are busy.
	b := harness.Start(t, harness.MemDir(t))
	adm, ctx := b.Admin(), harness.Context(t)
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "secrets.properties")
	if err := os.WriteFile(file, []byte("key=hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	kept := 0
	for _, value := range []string{"${file:" + file + ":key}", "file://" + file, file} {
		for _, x := range []struct {
			describe func() (kadm.ResourceConfigs, error)
			alter    func(kadm.AlterConfig) (kadm.AlterConfigsResponses, error)
		}{
			{func() (kadm.ResourceConfigs, error) { return adm.DescribeBrokerConfigs(ctx, 1) },
				func(c kadm.AlterConfig) (kadm.AlterConfigsResponses, error) {
					return adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{c}, 1)
				}},
			{func() (kadm.ResourceConfigs, error) { return adm.DescribeTopicConfigs(ctx, "t") },
				func(c kadm.AlterConfig) (kadm.AlterConfigsResponses, error) {
					return adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{c}, "t")
				}},
		} {
			all, err := x.describe()
			if err != nil || len(all) != 1 || len(all[0].Configs) < 20 {
				t.Fatal(all, err)
			}
			for _, c := range all[0].Configs {
				done, err := x.alter(kadm.AlterConfig{Op: kadm.SetConfig, Name: c.Key, Value: &value})
				if err != nil || len(done) != 1 || strings.Contains(done[0].ErrMessage, "hunter2") {
					t.Fatalf("%s: %+v, %v", c.Key, done, err)
				}
				if done[0].Err == nil {
					kept++
				}
			}
			described, err := x.describe()
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range described[0].Configs {
				if strings.Contains(c.MaybeValue(), "hunter2") {
					t.Errorf("%s = %s exposes a file's contents", c.Key, value)
				}
			}
		}
	}
	t.Logf("%d values were kept as text", kept)
	if strings.Contains(b.Logs.String(), "hunter2") {
		t.Error("the log exposes a file's contents")
	}
}

// Client-supplied names grant no permissions, and the audit log has the authenticated principal (CVE-2026-33246 of
// NATS).
func TestClientSuppliedNamesGrantNothing(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t), "super.users=User:ANONYMOUS;User:admin")
	b.CreateUser("mallory", "secret")
	const wantText = "User:admin"
	c := harness.Client(t, b.SASLEndpoint, kgo.SASL(harness.Mechanisms("", "mallory", "secret")[0]), kgo.ClientID(wantText),
		kgo.DefaultProduceTopic("t"), kgo.RequestRetries(0))
	if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	record := &kgo.Record{Key: []byte(wantText), Value: []byte(wantText),
		Headers: []kgo.RecordHeader{{Key: "principal", Value: []byte(wantText)}}}
	if err := c.ProduceSync(harness.Context(t), record).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("produce: %v", err)
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.MemberID, join.InstanceID, join.ProtocolType = "g", wantText, kmsg.StringPtr(wantText), "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: wantText}}
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 10_000, 10_000
	resp, err := join.RequestWith(harness.Context(t), c.Broker(1))
	if err != nil || !errors.Is(kerr.ErrorForCode(resp.ErrorCode), kerr.GroupAuthorizationFailed) {
		t.Errorf("join: %+v, %v", resp, err)
	}
	for _, what := range []string{"Metadata", "JoinGroup"} {
		b.WantLog("access denied", "audit.principal=User:mallory", "audit.request="+what, fmt.Sprintf("audit.client=%s", wantText))
	}
}
