package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSuperUsers(t *testing.T) {
	const on = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	want := []string{"User:alice", "User:CN=bob,OU=x"}
	yaml := filepath.Join(t.TempDir(), "streambus.yaml")
	if err := os.WriteFile(yaml, []byte("super.users: [\"User:alice\", \"User:CN=bob,OU=x\"]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, s := range []Sources{{Set: []string{on, "super.users=User:alice; User:CN=bob,OU=x;"}}, {File: yaml, Set: []string{on}}} {
		if c, err := Load(s); err != nil || !slices.Equal(c.SuperUsers(), want) || !c.EnforcesACLs() {
			t.Errorf("%v: %v", s, err)
		}
	}
	for set, problem := range map[string]string{"alice": "TYPE:NAME", "User:": "TYPE:NAME", "User:alice,User:bob": "semicolons"} {
		if _, err := Load(Sources{Set: []string{on, "super.users=" + set}}); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("%s: %v", set, err)
		}
	}
}

// TestEnforcesACLs checks that one authenticating listener enables the authorizer.
func TestEnforcesACLs(t *testing.T) {
	plain, err := Load(Sources{})
	if err != nil || plain.EnforcesACLs() {
		t.Error("ACLs are enforced without authentication", err)
	}
	for p, want := range map[Protocol]bool{Plaintext: false, SSL: false, SASLPlaintext: true, SASLSSL: true} {
		c := *plain
		c.listeners = append(slices.Clone(plain.listeners), Listener{Name: "X", Protocol: p})
		if c.EnforcesACLs() != want {
			t.Errorf("with a %s listener: %t", p, c.EnforcesACLs())
		}
	}
}
