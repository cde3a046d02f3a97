//go:build e2e

package proof

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var powerFlag = flag.Int("proof.powercuts", testenv.Size(2, 5), "number of power cuts on each file system")

// TestPowerCut shuts down a loop-mounted ext4 and XFS while the victim writes, and checks the acknowledged batches
// after each remount.
func TestPowerCut(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) { cutPower(t, kind) })
	}
}

// TestGroupCutOnRealFileSystems is TestGroupCutAtEverySubset on ext4 and XFS, which lose power by the shutdown ioctl.
func TestGroupCutOnRealFileSystems(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			v := newVolume(t, kind, 320<<20)
			n := 0
			everySubset(t, testenv.Size(2, len(survivals)), func(c groupCut) error {
				n++
				return c.play(disk.OS{}, filepath.Join(v.dir, fmt.Sprint(n)), func() (disk.FS, error) {
					return disk.OS{}, errors.Join(v.powerCut(goDownDropsLogs), v.unmount(), v.mount())
				})
			})
		})
	}
}

func cutPower(t *testing.T, kind string) {
	cuts := *powerFlag
	seed := testenv.Seed(*seedFlag)
	v := newVolume(t, kind, 320<<20) // XFS needs at least 300 MiB
	dir := filepath.Join(v.dir, "data")
	l := newLedger()
	probe, kept := 0, 0
	for n := range cuts {
		if n%20 == 0 {
			l = newLedger()
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
		err := l.cutOnce(v, dir, seed+uint64(n), &probe, &kept)
		if err != nil {
			t.Fatalf("power cut %d on %s: %v\nrepeat: go test ./engine/proof -count=1 -run 'TestPowerCut/%s' -proof.seed=%d -proof.powercuts=%d",
				n+1, kind, err, kind, seed, n+1)
		}
	}
	t.Logf("%d power cuts on %s: %d acknowledged batches verified; of %d unsynced files, %d survived; seed %d", cuts,
		kind, l.acks, probe, kept, seed)
	if kept > probe/2 {
		t.Errorf("%d of %d unsynced files survived: the simulated power cut is ineffective", kept, probe)
	}
}

// cutOnce runs one victim on the volume, cuts the power and checks the ledger.
func (l *ledger) cutOnce(v *volume, dir string, seed uint64, probe, kept *int) error {
	rng := newRand(seed, 6)
	l.run++
	p, err := startVictim("-dir", dir, "-life", fmt.Sprint(l.run), "-seed", fmt.Sprint(seed), "-batches", "1000000")
	if err != nil {
		return err
	}
	defer p.reap()
	flag := uint32(goDownDropsLogs)
	if rng.IntN(4) == 0 {
		flag = goDownFlushLog
	}
	witness := filepath.Join(v.dir, fmt.Sprintf("unsynced-%d", l.run)) // shows that the cut loses unsynced data
	cut := make(chan error, 1)
	after := time.Duration(1+rng.IntN(150)) * time.Millisecond
	started := false
	problem, closed, err := l.listen(p.out, func(word string) {
		if word != "ready" {
			return
		}
		started = true
		time.AfterFunc(after, func() {
			werr := os.WriteFile(witness, make([]byte, 5000), 0o600)
			cerr := v.powerCut(flag)
			p.kill() // it may already have exited on EIO
			if cerr == nil {
				cerr = werr
			}
			cut <- cerr
		})
	})
	if started {
		if cerr := <-cut; err == nil {
			err = cerr
		}
	}
	status := p.reap()
	if err != nil || closed || !started || strings.HasPrefix(problem, "x ") {
		return fmt.Errorf("victim printed %q and ended with %s: %w; stderr: %s", problem, status, err, p.errs.String())
	}
	if err := v.unmount(); err != nil {
		return err
	}
	if err := v.mount(); err != nil {
		return err
	}
	*probe++
	if b, err := os.ReadFile(witness); err == nil && len(b) == 5000 {
		*kept++
	}
	return l.check(disk.OS{}, dir)
}
