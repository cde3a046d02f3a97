//go:build linux

package bench

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
)

// serveBare is the first argument of a test binary that acts as the bare server, so that its CPU time is its own.
const serveBare = "serve-bare"

// bareFileBytes has the file size of each baseline. The sink overwrites its file, as a commit log does.
var bareFileBytes = map[string]int64{"sink": 64 << 20, "sendfile": 1 << 20}

// serveBareIfAsked does not return in a process that besideBare has started.
func serveBareIfAsked() {
	if a := os.Args; len(a) == 7 && a[1] == serveBare {
		replicas, _ := strconv.Atoi(a[6]) // besideBare has formatted it
		if _, err := harness.StartBare(a[2], a[3], bareFileBytes[a[4]], harness.Certificates(a[5]), replicas); err != nil {
			log.Fatal(err)
		}
		select {}
	}
}

// besideBare adds a load on the bare server to the case of a suite, as its baseline. That server has the setup's TLS and
// replicas.
func (with setup) besideBare(b testing.TB, c benchrun.Case, name string, load func(b testing.TB, addr string) benchrun.Load) benchrun.Case {
	if !benchrun.InSuite() {
		return c
	}
	probe, err := harness.CreateDirect(b.TempDir(), 1, 1)
	if errors.Is(err, errors.ErrUnsupported) {
		b.Log("skipping the baseline:", err)
		return c
	}
	check(b, err)
	probe.Remove()
	s := startDedicated(b, func(dir, addr string) (*exec.Cmd, error) {
		self, err := os.Executable()
		return exec.Command(self, serveBare, dir, addr, name, string(with.certificates(b)), strconv.Itoa(with.replicas)), err
	})
	check(b, s.AwaitListener(b.Context(), s.Addr))
	s.Addr = with.certificates(b).Addr(s.Addr)
	if name == "sink" {
		// The first write to a block also updates the file's extents, which the broker's recycled commit log never does.
		_, err = producers{n: 1, partitions: 1, records: 256, bytes: 1000, inFlight: 2}.toBare(b, s.Addr)(benchrun.Bytes(bareFileBytes[name]))
		check(b, err)
	}
	c.Baselines = append(c.Baselines, benchrun.Baseline{Name: name, Load: s.timed(load(b, s.Addr))})
	return c
}
