package authn

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Parsed users can authenticate with every mechanism, and parse errors contain no password.
func TestParseUsers(t *testing.T) {
	all, names, err := ParseUsers("# first\nalice:wonder:land \n\n bob:builder")
	if err != nil || strings.Join(names, ",") != "alice,bob" {
		t.Fatal(names, err)
	}
	u := users{}
	for _, x := range all {
		v := meta.Scram{Mechanism: x.Mechanism, Iterations: x.Iterations, Salt: string(x.Salt)}
		stored := x.Mechanism.Hash()()
		stored.Write(sum(x.Mechanism, x.SaltedPassword, []byte("Client Key")))
		v.StoredKey, v.ServerKey = string(stored.Sum(nil)), string(sum(x.Mechanism, x.SaltedPassword, []byte("Server Key")))
		u[meta.ScramKey{User: x.User, Mechanism: x.Mechanism}] = v
	}
	for user, password := range map[string]string{"alice": "wonder:land ", "bob": "builder"} {
		for _, m := range mechanisms("", user, password) {
			if done, _, err := authenticate(t.Context(), newAuthenticator(u), m); err != nil || done.User != user {
				t.Errorf("%s by %s: %+v, %v", user, m.Name(), done, err)
			}
		}
	}
	for text, want := range map[string]string{
		"":                       "no users found",
		"\n#alice:secret\n":      "no users found",
		"alice:x\nsecret\n":      "line 2 must be NAME:PASSWORD",
		"alice:\n":               "line 1 must be NAME:PASSWORD",
		":secret":                "line 1 must be NAME:PASSWORD",
		"alice:secret\x00secret": "line 1 must be NAME:PASSWORD",
		"alice:a\nalice:secret":  `line 2: duplicate user "alice"`,
	} {
		if _, _, err := ParseUsers(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.20q: %v, want %q", text, err, want)
		}
	}
}
