package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// issued runs Init in a new directory and returns the server's files.
func issued(t *testing.T) (string, Files) {
	t.Helper()
	dir := t.TempDir()
	if _, err := Init(dir, []string{"kafka.example"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	return dir, Files{Identity: []Source{{Path: filepath.Join(dir, ServerFile)}, {Path: filepath.Join(dir, ServerKeyFile)}}}
}

func move(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// A new key pair applies to the next connection, and half of one does not. An invalid one is reported once and leaves
// the old one in use.
func TestReload(t *testing.T) {
	dir, files := issued(t)
	next, _ := issued(t)
	k, err := NewReloader(files, Settings{}, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	first := k.Config()
	reload := func(what string, force, renewed bool, fault string) {
		t.Helper()
		got, err := k.Reload(force)
		if got != renewed || (err == nil) != (fault == "") || err != nil && !strings.Contains(err.Error(), fault) {
			t.Errorf("%s: renewed %v, %v; want %v, %q", what, got, err, renewed, fault)
		}
		if (k.Failure() != nil) != (fault != "") && !force && fault != "" {
			t.Errorf("%s: failed is %v", what, k.Failure())
		}
	}
	reload("nothing has changed", false, false, "")
	move(t, filepath.Join(next, ServerFile), filepath.Join(dir, ServerFile))
	reload("the key is not there yet", false, false, "")
	if k.Config() != first || k.Failure() != nil {
		t.Error("half a key pair was loaded or reported as a failure")
	}
	move(t, filepath.Join(next, ServerKeyFile), filepath.Join(dir, ServerKeyFile))
	reload("both are there", false, true, "")
	second := k.Config()
	if second == first {
		t.Error("the new pair is not in use")
	}
	if err := os.WriteFile(filepath.Join(dir, ServerFile), []byte("oops"), 0o600); err != nil {
		t.Fatal(err)
	}
	reload("broken, seen once", false, false, "")
	reload("broken, seen twice", false, false, "neither PEM")
	reload("broken, already reported", false, false, "")
	if k.Config() != second || k.Failure() == nil {
		t.Error("a broken file replaced the old pair or was not reported")
	}
	reload("forced", true, false, "neither PEM")
	if err := os.Remove(filepath.Join(dir, ServerFile)); err != nil {
		t.Fatal(err)
	}
	reload("gone", true, false, "cannot be read")
	third, _ := issued(t)
	move(t, filepath.Join(third, ServerKeyFile), filepath.Join(dir, ServerKeyFile))
	move(t, filepath.Join(third, ServerFile), filepath.Join(dir, ServerFile))
	reload("fixed", false, true, "")
	if k.Failure() != nil {
		t.Error("still a failure")
	}
}

// The files of Init and Client match, cover the hosts, have private permissions, and are never overwritten.
func TestIssued(t *testing.T) {
	dir, files := issued(t)
	files.Hosts = []string{"kafka.example", "localhost", "127.0.0.1", "::1"}
	id, err := Load(files, time.Now())
	if err != nil || len(id.Warnings) > 0 || len(id.Chain) != 2 {
		t.Fatalf("%+v, %v", id, err)
	}
	if _, err := Init(dir, nil, time.Now()); err == nil || !strings.Contains(err.Error(), "is not overwritten") {
		t.Errorf("a second time: %v", err)
	}
	made, err := Client(dir, "alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Client(dir, "alice", time.Now()); err == nil || !strings.Contains(err.Error(), "is not overwritten") {
		t.Errorf("alice a second time: %v", err)
	}
	for _, name := range []string{"", "../bob", "a/b", strings.Repeat("x", 65)} {
		if _, err := Client(dir, name, time.Now()); err == nil {
			t.Errorf("%q became a client", name)
		}
	}
	if id, err = Load(Files{Identity: []Source{{Path: filepath.Join(dir, made[0])}}}, time.Now()); err != nil ||
		nameOf(id.Certificate.Leaf) != "CN=alice" {
		t.Errorf("alice.pem: %+v, %v", id, err)
	}
	for _, name := range append(made, CAKeyFile, ServerKeyFile) {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
	}
	if _, err := Client(t.TempDir(), "bob", time.Now()); err == nil || !strings.Contains(err.Error(), "tls init") {
		t.Errorf("without an authority: %v", err)
	}
}

// A running server picks up a renewed certificate with the same hosts and key.
func TestRenewed(t *testing.T) {
	dir, files := issued(t)
	files.Hosts = []string{"kafka.example", "127.0.0.1"}
	k, err := NewReloader(files, Settings{}, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	before := k.Identity().Certificate.Leaf
	until, _, err := Renew(dir, nil, time.Now().AddDate(0, 0, 800))
	if err != nil {
		t.Fatal(err)
	}
	// the one dated 800 days ahead is not valid yet
	if _, _, err := Renew(dir, []string{"more.example", "10.0.0.5"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	if renewed, err := k.Reload(false); !renewed || err != nil {
		t.Fatalf("renewed: %v, %v", renewed, err)
	}
	after := k.Identity()
	if hosts := strings.Join(Hosts(after.Certificate.Leaf), ","); hosts != "kafka.example,localhost,more.example,127.0.0.1,::1,10.0.0.5" {
		t.Errorf("it is for %s", hosts)
	}
	if after.Certificate.Leaf.Equal(before) || len(after.Warnings) > 0 || len(after.Chain) != 2 ||
		until.Before(before.NotAfter.AddDate(0, 0, 799)) {
		t.Errorf("%+v, until %v", after, until)
	}
}

// A broker warns if its peers would reject its certificate.
func TestPeerWarnings(t *testing.T) {
	dir, files := issued(t)
	other, _ := issued(t)
	client, err := Client(dir, "alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		what, trust, warned string
		identity            []Source
	}{
		{"a broker's", dir, "", files.Identity},
		{"a client's", dir, "serverAuth and clientAuth", []Source{{Path: filepath.Join(dir, client[0])}}},
		{"another authority's", other, "not signed by a trusted CA", files.Identity},
	} {
		id, err := Load(Files{Identity: tc.identity, Trust: []Source{{Path: filepath.Join(tc.trust, CAFile)}}, Peers: true}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if warned := strings.Join(id.Warnings, "\n"); !strings.Contains(warned, tc.warned) || tc.warned == "" && warned != "" {
			t.Errorf("%s certificate: %q", tc.what, warned)
		}
	}
}

// A broker that loaded a certificate without its host name would lose its clients and peers as they reconnect.
func TestReloadWithholdsRejectedCertificate(t *testing.T) {
	dir, files := issued(t)
	next := t.TempDir()
	if _, err := Init(next, []string{"other.example"}, time.Now().Add(100*24*time.Hour)); err != nil {
		t.Fatal(err)
	}
	files.Hosts = []string{"kafka.example"}
	now := time.Now().Add(101 * 24 * time.Hour)
	k, err := NewReloader(files, Settings{}, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	first := k.Config()
	move(t, filepath.Join(next, ServerFile), filepath.Join(dir, ServerFile))
	move(t, filepath.Join(next, ServerKeyFile), filepath.Join(dir, ServerKeyFile))
	if renewed, err := k.Reload(true); renewed || err == nil || !strings.Contains(err.Error(), "advertised host kafka.example") {
		t.Errorf("renewed %t, %v", renewed, err)
	}
	if renewed, err := k.Reload(false); renewed || err != nil || k.Config() != first || k.Failure() == nil {
		t.Errorf("nothing has changed since: renewed %t, %v; failure %v", renewed, err, k.Failure())
	}
	now = k.Identity().Certificate.Leaf.NotAfter.Add(time.Hour)
	if renewed, err := k.Reload(false); !renewed || err != nil || k.Failure() != nil {
		t.Errorf("after the old one expired: renewed %t, %v; failure %v", renewed, err, k.Failure())
	}
}

// Files that become usable without a change are loaded, and their error is reported once.
func TestRefusedReloadIsRetried(t *testing.T) {
	dir, files := issued(t)
	now := time.Now()
	r, err := NewReloader(files, Settings{}, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := Renew(dir, nil, now.Add(2*time.Hour)); err != nil {
		t.Fatal(err)
	}
	for n, reported := range []bool{false, true, false, false} {
		if renewed, err := r.Reload(false); renewed || (err != nil) != reported {
			t.Errorf("attempt %d: renewed %t, %v", n, renewed, err)
		}
	}
	if err := r.Failure(); err == nil || !strings.Contains(err.Error(), "is not valid before") {
		t.Errorf("failure: %v", err)
	}
	now = now.Add(2 * time.Hour)
	if renewed, err := r.Reload(false); !renewed || err != nil || r.Failure() != nil {
		t.Errorf("once it is valid: renewed %t, %v; failure %v", renewed, err, r.Failure())
	}
}

// Between brokers, a certificate and its CA are loaded together, whichever file is replaced first.
func TestReloadWaitsForMatchingCA(t *testing.T) {
	for _, order := range [][]string{{CAFile, ServerFile, ServerKeyFile}, {ServerFile, ServerKeyFile, CAFile}} {
		dir, files := issued(t)
		next, _ := issued(t)
		files.Trust, files.Peers = []Source{{Path: filepath.Join(dir, CAFile)}}, true
		r, err := NewReloader(files, Settings{}, time.Now)
		if err != nil {
			t.Fatal(err)
		}
		for n, name := range order {
			move(t, filepath.Join(next, name), filepath.Join(dir, name))
			if renewed, err := r.Reload(true); renewed != (n == len(order)-1) || renewed != (err == nil) {
				t.Errorf("%v: renewed %t, %v", order[:n+1], renewed, err)
			}
		}
	}
}

func TestRenewalEndsWithCA(t *testing.T) {
	dir := t.TempDir()
	created := time.Now().AddDate(-caYears, 0, 20)
	if _, err := Init(dir, nil, created); err != nil {
		t.Fatal(err)
	}
	until, limited, err := Renew(dir, nil, time.Now())
	if want := created.AddDate(caYears, 0, 0).Truncate(time.Second); err != nil || !limited || !until.Equal(want) {
		t.Errorf("until %v, limited %t, %v; want %v", until, limited, err, want)
	}
	if _, limited, err := Renew(dir, nil, created); err != nil || limited {
		t.Errorf("with a new CA: limited %t, %v", limited, err)
	}
}
