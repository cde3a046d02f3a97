package authn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// challenge returns the salt and iteration count sent for a user. It uses a new Authenticator, as after a restart.
func challenge(t *testing.T, u users, user string, m meta.Mechanism) (salt, rounds string) {
	t.Helper()
	return challengeBy(t, newAuthenticator(u), user, m)
}

func challengeBy(t *testing.T, a *Authenticator, user string, m meta.Mechanism) (salt, rounds string) {
	t.Helper()
	c, err := a.Begin(m.String())
	if err != nil {
		t.Fatal(err)
	}
	out, done, err := c.Step(t.Context(), []byte("n,,n="+user+",r=x"))
	if err != nil || done != nil {
		t.Fatalf("%s: %v, %v; want a challenge", user, done, err)
	}
	_, after, _ := strings.Cut(string(out), ",s=")
	salt, rounds, _ = strings.Cut(after, ",i=")
	return unbase64(t, salt), rounds
}

const base36 = "0123456789abcdefghijklmnopqrstuvwxyz"

// An unknown user's challenge has the same form as a real one and is stable across restarts (P2).
func TestUnknownUsersLookKnown(t *testing.T) {
	u := users{}
	u.add(t, "alice", "wonder", "2k9x8h7c6v5b4n3m2l1k0j9h8", meta.ScramSHA512)
	seen := map[string]bool{}
	for i := range 50 {
		user := fmt.Sprint("user", i)
		salt, rounds := challenge(t, u, user, meta.ScramSHA512)
		again, _ := challenge(t, u, user, meta.ScramSHA512)
		if len(salt) < 20 || len(salt) > 26 || strings.Trim(salt, base36) != "" || salt != again || seen[salt] || rounds != "4096" {
			t.Fatalf("%s: salt %q, then %q, %s rounds", user, salt, again, rounds)
		}
		seen[salt] = true
	}
	if salt, rounds := challenge(t, u, "alice", meta.ScramSHA512); rounds != "4096" || strings.Trim(salt, base36) != "" {
		t.Errorf("alice: %q, %s", salt, rounds)
	}
	if salt, rounds := challenge(t, u, "alice", meta.ScramSHA256); rounds != "4096" || strings.Trim(salt, base36) != "" {
		t.Errorf("alice, without a verifier for this mechanism: %q, %s", salt, rounds)
	}
}

// Decoys follow the distribution of real users' iteration counts and salt formats. When it changes, few decoys change,
// and each changes its salt too, as a password change would (P2).
func TestDecoysFollowPopulation(t *testing.T) {
	u := users{}
	add := func(name string, rounds int32, salt string, ms ...meta.Mechanism) {
		for _, m := range ms {
			u[meta.ScramKey{User: name, Mechanism: m}] = meta.Scram{Mechanism: m, Iterations: rounds, Salt: salt,
				StoredKey: "x", ServerKey: "x"}
		}
	}
	both, tools, others := []meta.Mechanism{meta.ScramSHA256, meta.ScramSHA512}, strings.Repeat("a", 25), strings.Repeat("\xff", 24)
	for i := range 80 {
		add(fmt.Sprint("tools", i), 4096, tools, both...)
	}
	for i := range 40 {
		add(fmt.Sprint("others", i), 8192, others, both...)
	}
	type shown struct{ salt, rounds string }
	ask := func() map[string]shown {
		all, a := map[string]shown{}, New(Options{Verifiers: fixed{u.Image()}, Secret: []byte("secret")})
		for i := range 1000 {
			name := fmt.Sprint("nobody", i)
			s256, r256 := challengeBy(t, a, name, meta.ScramSHA256)
			s512, r512 := challengeBy(t, a, name, meta.ScramSHA512)
			raw := strings.Trim(s512, base36) != ""
			if r256 != r512 || s256 == s512 || raw != (len(s512) == 24 && r512 == "8192") || raw != (strings.Trim(s256, base36) != "") {
				t.Fatalf("%s resembles no real user: %q, %s; %q, %s", name, s256, r256, s512, r512)
			}
			all[name] = shown{s512, r512}
		}
		return all
	}
	count := func(all map[string]shown) (n int) {
		for s := range maps.Values(all) {
			if s.rounds == "8192" {
				n++
			}
		}
		return n
	}
	before := ask()
	if n := count(before); n < 280 || n > 390 {
		t.Errorf("%d of 1,000 decoys have 8,192 iterations, want about a third", n)
	}
	add("half", 8192, others, meta.ScramSHA256)
	if salt, rounds := challenge(t, u, "half", meta.ScramSHA512); rounds != "8192" || len(salt) != 24 {
		t.Errorf("user with one mechanism: %q, %s", salt, rounds)
	}
	for i := range 20 {
		add(fmt.Sprint("more", i), 8192, others, both...)
	}
	if now := ask(); !maps.Equal(now, before) {
		t.Error("adding a few users changed the decoys")
	}
	for i := range 10 {
		add(fmt.Sprint("many", i), 8192, others, both...)
	}
	now, changed := ask(), 0
	for name, s := range now {
		old := before[name]
		if (s.rounds == old.rounds) != (s.salt == old.salt) || s.rounds == "4096" && old.rounds != "4096" {
			t.Errorf("%s: %+v, then %+v", name, old, s)
		}
		if s != old {
			changed++
		}
	}
	if n := count(now); n < 450 || n > 550 || changed != n-count(before) {
		t.Errorf("%d of 1,000 have 8,192 rounds, %d had; %d changed", n, count(before), changed)
	}
}

// The population is recomputed only when the users change.
func TestPopulationIsCached(t *testing.T) {
	u := users{}
	u.add(t, "alice", "wonder", "salt", meta.ScramSHA512)
	d := newAuthenticator(u)
	d.o.Verifiers = fixed{u.Image()}
	ask := func() *population {
		t.Helper()
		c, _ := d.Begin("SCRAM-SHA-512")
		if _, _, err := c.Step(t.Context(), []byte("n,,n=nobody,r=x")); err != nil {
			t.Fatal(err)
		}
		return d.population.Load()
	}
	first := ask()
	if ask() != first {
		t.Error("the same users were counted twice")
	}
	u.add(t, "bob", "builder", "salt", meta.ScramSHA512)
	d.o.Verifiers = u
	if ask() == first {
		t.Error("the population was not recomputed for new users")
	}
}

type fixed struct{ image *meta.Image }

func (f fixed) Image() *meta.Image { return f.image }

// A population that has followed the changes equals one that was counted anew.
func TestPopulationFollowsChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var all credentials
	var followed *population
	for range 500 {
		for range 1 + r.IntN(3) {
			k := meta.ScramKey{User: fmt.Sprint(r.IntN(4)), Mechanism: meta.ScramSHA256 + meta.Mechanism(r.IntN(2))}
			all = all.Without(k)
			if r.IntN(2) == 0 {
				all = all.With(k, meta.Scram{Mechanism: k.Mechanism, Iterations: 4096 << r.IntN(2), Salt: "salt"})
			}
		}
		followed = newPopulation(followed, all)
		if want := newPopulation(nil, all); !maps.Equal(followed.count, want.count) {
			t.Fatalf("counts %v, want %v", followed.count, want.count)
		}
	}
}
