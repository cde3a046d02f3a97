//go:build clients

package clients

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
)

// startWithACLs starts a broker with the authorizer enabled and anonymous clients as super users, and returns its
// address.
func startWithACLs(t *testing.T) string {
	t.Helper()
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "commit.log.file.bytes=2097152", "commit.log.files=2", "log.reserve.bytes=0",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.New(t.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b.Addr().String()
}

// TestACLsWithKafkaACLs creates, lists and deletes ACLs with kafka-acls, and thus with Java's admin client.
func TestACLsWithKafkaACLs(t *testing.T) {
	jars, addr := requireJars(t, "kafka-4"), startWithACLs(t)
	for _, c := range []struct {
		args string
		want []string
		not  string
	}{
		{"--add --allow-principal User:alice --producer --topic orders --transactional-id etl",
			[]string{"operation=CREATE", "name=etl"}, ""},
		{"--add --allow-principal User:bob --consumer --topic ord --group billing --resource-pattern-type prefixed",
			[]string{"patternType=PREFIXED"}, ""},
		{"--add --deny-principal User:mallory --deny-host 10.0.0.1 --operation All --topic pay", []string{"permissionType=DENY"}, ""},
		{"--list", []string{
			"(principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW)",
			"(principal=User:bob, host=*, operation=READ, permissionType=ALLOW)",
			"(principal=User:mallory, host=10.0.0.1, operation=ALL, permissionType=DENY)",
		}, ""},
		{"--list --topic orders --resource-pattern-type match", []string{"name=ord,", "name=orders,"}, "mallory"},
		{"--remove --force --allow-principal User:bob --consumer --topic ord --group billing --resource-pattern-type prefixed", nil, ""},
		{"--list", []string{"alice", "mallory"}, "bob"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		args := append([]string{"org.apache.kafka.tools.AclCommand", "--bootstrap-server", addr}, strings.Fields(c.args)...)
		out, err := exec.CommandContext(ctx, "java", jvm(jars, args...)...).CombinedOutput()
		cancel()
		for _, want := range c.want {
			if err != nil || !strings.Contains(string(out), want) {
				t.Errorf("kafka-acls %s: %v, without %q:\n%s", c.args, err, want, out)
			}
		}
		if c.not != "" && strings.Contains(string(out), c.not) {
			t.Errorf("kafka-acls %s shows %s:\n%s", c.args, c.not, out)
		}
	}
}

// TestACLsWithPython does the same with the admin clients of confluent-kafka and kafka-python.
func TestACLsWithPython(t *testing.T) {
	dir, err := require("python")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(dir, "bin", "python"), "python/acls.py", startWithACLs(t)).CombinedOutput()
	if err != nil || strings.Count(string(out), "\tpass") != 2 {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestUsersWithKafkaConfigs creates, describes and deletes a SCRAM user with kafka-configs, and checks authentication
// after each step.
func TestUsersWithKafkaConfigs(t *testing.T) {
	jars, g := requireJars(t, "kafka-4"), startSASLBroker(t)
	file := filepath.Join(t.TempDir(), "client.properties")
	text := strings.ReplaceAll(g.run("", "client", "config", "--for", "java", "--user", "alice", "--listener", "S512"),
		"PASSWORD", inJAAS(testPassword))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	franz := clientKinds[len(clientKinds)-2]
	for _, c := range []struct{ args, want, in string }{
		{"--alter --add-config SCRAM-SHA-512=[iterations=8192,password=builder]", "Completed updating config for user bob", "in 1"},
		{"--describe", "SCRAM-SHA-512=iterations=8192", "in 1"},
		{"--alter --delete-config SCRAM-SHA-512", "Completed updating config for user bob", "out "},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		args := append([]string{"org.apache.kafka.tools.ConfigCommand", "--bootstrap-server",
			g.broker.Address("S512").String(), "--command-config", file, "--entity-type", "users", "--entity-name",
			"bob"}, strings.Fields(c.args)...)
		out, err := exec.CommandContext(ctx, "java", jvm(jars, args...)...).CombinedOutput()
		cancel()
		if err != nil || !strings.Contains(string(out), c.want) {
			t.Errorf("kafka-configs %s: %v, without %q:\n%s", c.args, err, c.want, out)
		}
		if result, _ := g.connect(t, franz, "S512", "bob", "builder", 0, nil); !strings.HasPrefix(result, c.in) {
			t.Errorf("after kafka-configs %s bob is %s", c.args, result)
		}
	}
}
