package broker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The users in bootstrap.user.file can authenticate after the first start. Later starts ignore the file, which may be
// missing.
func TestBootstrapUsers(t *testing.T) {
	t.Parallel()
	dir, file := memDir(t), filepath.Join(t.TempDir(), "users")
	set := "bootstrap.user.file=" + file
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("admin:secret-1\n")
	b := startSASL(t, dir, set, "super.users=User:admin")
	for _, m := range mechanisms("", "admin", "secret-1") {
		if err := b.authenticate(m); err != nil {
			t.Errorf("%s: %v", m.Name(), err)
		}
	}
	b.wantLog("created the initial users", "users=admin")
	if strings.Contains(b.logs.String(), "secret-1") {
		t.Error("a password is in the log")
	}
	b.stop()

	write("admin:secret-2\nmallory:secret-2\n")
	b = startSASL(t, dir, set, "super.users=User:admin")
	b.wantLog("users already exist")
	if err := b.authenticate(mechanisms("", "admin", "secret-1")[0]); err != nil {
		t.Error(err)
	}
	if b.authenticate(mechanisms("", "mallory", "secret-2")[0]) == nil {
		t.Error("the file was applied again")
	}
	b.stop()

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	b = startSASL(t, dir, set)
	if done, err := b.admin().DescribeUserSCRAMs(t.Context()); err != nil || len(done) != 1 || len(done["admin"].CredInfos) != 2 {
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
	c := startCluster(t, "bootstrap.user.file="+file, "super.users=User:admin",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,BROKERS:PLAINTEXT")
	made := 0
	for i, b := range c.brokers {
		made += strings.Count(b.logs.String(), "created the initial users")
		cl := client(t, b.addr, kgo.SASL(mechanisms("", "admin", "secret")[i%2]), kgo.RequestRetries(0))
		if _, err := kadm.NewClient(cl).Metadata(within(t, testTimeout)); err != nil {
			t.Errorf("broker %d: %v", i+1, err)
		}
	}
	if made != 1 {
		t.Errorf("the users were created %d times", made)
	}
}
