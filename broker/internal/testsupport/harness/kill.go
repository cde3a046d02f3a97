//go:build e2e

package harness

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// KillRun is a broker process that is killed repeatedly, and keeps its data directory and its address.
type KillRun struct {
	T        *testing.T
	dir      string
	listener string
	rng      *rand.Rand
	Proc     *Process
}

// NewKillRun seeds the kill times. The variable does not start with STREAMBUS_, which the broker would read as a
// setting.
func NewKillRun(t *testing.T) *KillRun {
	asked, _ := strconv.ParseUint(os.Getenv("KILL9_SEED"), 10, 64) // 0 if it is not set
	seed := testenv.Seed(asked)
	t.Logf("to repeat: KILL9_SEED=%d go test -tags e2e ./broker/tests/... -run '^%s$'", seed, t.Name())
	return &KillRun{
		T: t, dir: t.TempDir(), listener: fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", freeport.Find(t, 1)[0]),
		rng: rand.New(rand.NewPCG(seed, 0)),
	}
}

// Spawn starts the broker without waiting for it.
func (r *KillRun) Spawn() {
	r.Proc = SpawnBroker(r.T, r.dir, r.listener, "commit.log.file.bytes=1048576", "message.max.bytes=262144", "log.segment.bytes=131072")
}

// Kill kills and restarts the broker at random times, and returns how many kills hit recovery. worked returns when a
// ready broker has done enough work.
func (r *KillRun) Kill(times int, worked func()) (recovering int) {
	for n := range times {
		if r.rng.IntN(8) == 0 || n == times/2 { // at least once, whatever the seed
			recovering++
			LetRun(r.rng.IntN(30))
		} else {
			r.Proc.WaitReady()
			worked()
			LetRun(20 + r.rng.IntN(350))
		}
		r.Proc.Kill()
		r.Spawn()
	}
	r.Proc.WaitReady()
	return recovering
}

// LetRun lets the broker run for a while. The duration is a test input; nothing is asserted about it.
func LetRun(ms int) { <-time.After(time.Duration(ms) * time.Millisecond) }
