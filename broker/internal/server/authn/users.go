package authn

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// ParseUsers parses NAME:PASSWORD lines and derives credentials for both SCRAM mechanisms. A password may contain
// colons and spaces. Blank lines and lines starting with # are ignored. Errors give the line number, never the line,
// which may hold a password.
func ParseUsers(text string) (all []meta.ScramUpsert, names []string, err error) {
	seen := map[string]bool{}
	for i, line := range strings.Split(text, "\n") {
		n := i + 1
		if strings.TrimSpace(line) == "" || line[0] == '#' {
			continue
		}
		name, password, ok := strings.Cut(line, ":")
		switch name = strings.TrimSpace(name); {
		case !ok || name == "" || password == "" || strings.ContainsRune(line, 0):
			return nil, nil, fmt.Errorf("line %d must be NAME:PASSWORD, with both non-empty", n)
		case seen[name]:
			return nil, nil, fmt.Errorf("line %d: duplicate user %q", n, name)
		}
		for _, m := range []meta.Mechanism{meta.ScramSHA256, meta.ScramSHA512} {
			u, err := upsert(name, password, m)
			if err != nil {
				return nil, nil, err
			}
			all = append(all, u)
		}
		seen[name], names = true, append(names, name)
	}
	if len(all) == 0 {
		return nil, nil, errors.New("no users found: each line must be NAME:PASSWORD")
	}
	return all, names, nil
}

func upsert(user, password string, m meta.Mechanism) (meta.ScramUpsert, error) {
	var random [64]byte
	_, _ = rand.Read(random[:]) // never fails
	u := meta.ScramUpsert{User: user, Mechanism: m, Iterations: meta.MinIterations, Salt: salt(random)}
	var err error
	if u.SaltedPassword, err = pbkdf2.Key(m.Hash(), password, u.Salt, int(u.Iterations), m.Hash()().Size()); err != nil {
		return u, fmt.Errorf("hash password: %w", err)
	}
	return u, nil
}
