package listenertls

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/engine/disk"
)

// identityFromNewCA returns a broker's identity from a CA of its own.
func identityFromNewCA(t *testing.T) *certs.Identity {
	t.Helper()
	dir := t.TempDir()
	_, initErr := certs.Init(dir, nil, time.Now())
	file := func(name string) certs.Source { return certs.Source{Path: filepath.Join(dir, name)} }
	id, err := certs.Load(certs.Files{Identity: []certs.Source{file(certs.ServerFile), file(certs.ServerKeyFile)},
		Trust: []certs.Source{file(certs.CAFile)}, Peers: true}, time.Now())
	if err = errors.Join(initErr, err); err != nil {
		t.Fatal(err)
	}
	return id
}

// Two replacements of the CA and a revocation, with a power cut or a full disk at every operation. The next start
// finds the state before or after the interrupted step, and its revocation leaves no key behind.
func TestKeyringSurvivesCrashes(t *testing.T) {
	t.Parallel()
	const dir = "/"
	first, second, third := identityFromNewCA(t), identityFromNewCA(t), identityFromNewCA(t)
	steps := []struct {
		id       *certs.Identity
		period   time.Duration
		replaced int
	}{{first, time.Hour, 0}, {second, time.Hour, 1}, {third, time.Hour, 2}, {third, 0, 0}}
	rng := rand.New(rand.NewPCG(1, 2))
	for limit, interrupted := 0, true; interrupted; limit++ {
		mem, operations := disk.NewMem(), 0
		k, _ := openKeyring(disk.Inject(mem, func(disk.Op, string) error {
			operations++
			if operations > limit {
				return syscall.ENOSPC
			}
			return nil
		}), dir, first)
		saved, last := 0, steps[0]
		for _, last = range steps {
			interrupted = k.Update(last.id, time.Now(), certs.Grace{Period: last.period}) != nil
			if got := len(k.Replaced()); got != last.replaced {
				t.Fatalf("operation %d: the running broker has %d replaced CAs, want %d", limit, got, last.replaced)
			} else if interrupted {
				break
			}
			saved = last.replaced
		}
		for _, keep := range []float64{0, 0.5, 1} {
			files := mem.Crash(rng, keep)
			k, err := openKeyring(files, dir, last.id)
			err = errors.Join(err, k.Update(last.id, time.Now(), certs.Grace{Period: time.Hour}))
			if got := len(k.Replaced()); err != nil || got != saved && got != last.replaced {
				t.Errorf("operation %d: %d replaced CAs, want %d or %d: %v", limit, got, saved, last.replaced, err)
			}
			err = k.Update(last.id, time.Now(), certs.Grace{})
			if left, _ := files.Crash(rng, 0).ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("operation %d: a revocation leaves %v: %v", limit, left, err)
			}
		}
	}
}

func TestUnreadableKeyringIsReportedAndRemoved(t *testing.T) {
	t.Parallel()
	id := identityFromNewCA(t)
	for _, content := range []string{"", `{"generations":[{"sto`, `{"generations":[{"store":"AAAA"}]}`, "\x00\x00\x00\x00"} {
		files := disk.NewMem()
		if err := disk.ReplaceFile(files, "/"+keyringFileName, []byte(content)); err != nil {
			t.Fatal(err)
		}
		k, openErr := openKeyring(files, "/", id)
		err := k.Update(id, time.Now(), certs.Grace{Period: time.Hour})
		if left, _ := files.ReadDir("/"); openErr == nil || err != nil || len(left) > 0 {
			t.Errorf("%q: open: %v; update: %v; files: %v", content, openErr, err, left)
		}
	}
}
