package security

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The users in bootstrap.user.file can authenticate after the first start. Later starts ignore the file, which may be
// missing.
func TestBootstrapUsers(t *testing.T) {
	t.Parallel()
	dir, file := harness.MemDir(t), filepath.Join(t.TempDir(), "users")
	set := "bootstrap.user.file=" + file
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("admin:secret-1\n")
	b := harness.StartSASL(t, dir, set, "super.users=User:admin")
	for _, m := range harness.Mechanisms("", "admin", "secret-1") {
		if err := b.Authenticate(m); err != nil {
			t.Errorf("%s: %v", m.Name(), err)
		}
	}
	b.WantLog("created the initial users", "users=admin")
	if strings.Contains(b.Logs.String(), "secret-1") {
		t.Error("a password is in the log")
	}
	b.Stop()

	write("admin:secret-2\nmallory:secret-2\n")
	b = harness.StartSASL(t, dir, set, "super.users=User:admin")
	b.WantLog("users already exist")
	if err := b.Authenticate(harness.Mechanisms("", "admin", "secret-1")[0]); err != nil {
		t.Error(err)
	}
	if b.Authenticate(harness.Mechanisms("", "mallory", "secret-2")[0]) == nil {
		t.Error("the file was applied again")
	}
	b.Stop()

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	b = harness.StartSASL(t, dir, set)
	if done, err := b.Admin().DescribeUserSCRAMs(t.Context()); err != nil || len(done) != 1 || len(done["admin"].CredInfos) != 2 {
		t.Errorf("%+v, %v", done, err)
	}
}

// Three brokers that start together with the same file create its users once, and all accept them.
func TestBootstrapUsersInCluster(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(file, []byte("admin:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, "bootstrap.user.file="+file, "super.users=User:admin",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,BROKERS:PLAINTEXT")
	made := 0
	for i, b := range c.Brokers {
		made += strings.Count(b.Logs.String(), "created the initial users")
		cl := harness.Client(t, b.Endpoint, kgo.SASL(harness.Mechanisms("", "admin", "secret")[i%2]), kgo.RequestRetries(0))
		if _, err := kadm.NewClient(cl).Metadata(harness.Context(t)); err != nil {
			t.Errorf("broker %d: %v", i+1, err)
		}
	}
	if made != 1 {
		t.Errorf("the users were created %d times", made)
	}
}
