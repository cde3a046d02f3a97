//go:build e2e

package groups

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// TestShareKill9 repeatedly kills the broker with SIGKILL while workers empty a queue.
func TestShareKill9(t *testing.T) {
	t.Parallel()
	r := harness.NewKillRun(t)
	r.Spawn()
	r.Proc.WaitReady()
	addr := r.Proc.Endpoint
	c := harness.Client(t, addr)
	q := newWorkQueue(t, c, "workers")
	defer q.start(t.Context(), 3, addr)()
	r.Kill(testenv.Size(4, 40), func() {
		before := q.finished()
		q.produce(c, 1000)
		testenv.Eventually(t, "the workers are busy", func() bool { return q.finished() > before })
	})
	q.check(addr)
	t.Logf("%d jobs, %d confirmed", q.produced, q.finished())
}
