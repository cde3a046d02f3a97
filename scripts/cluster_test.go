//go:build e2e

package scripts

import (
	"flag"
	"fmt"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

var (
	kills  = flag.Int("scripts.kills", testenv.Size(10, 50), "how often TestLeaderKills kills a leader")
	faults = flag.Int("scripts.faults", 10, "how many faults TestChaos draws")
	draw   = flag.Uint64("scripts.draw", 0, "the seed by which TestChaos draws them; 0: see testenv.Seed")
)

// batch is the most faults in one run, so that a missed fault does not cause hours to be repeated.
const batch = 100

// TestLeaderKills kills leaders in a cluster of three while records are produced; loadscript verifies every record.
func TestLeaderKills(t *testing.T) {
	t.Parallel()
	for left := *kills; left > 0 && !t.Failed(); left -= batch {
		runShort(t, "testdata/kills", "--kills", fmt.Sprint(min(left, batch)), "--every", "1800ms")
	}
}

// TestChaos partitions the network, pauses processes, slows or fills disks in such a cluster, and kills all its brokers.
func TestChaos(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	seed := testenv.Seed(*draw) % 1_000_000
	for left := *faults; left > 0 && !t.Failed(); left, seed = left-batch, seed+1 {
		n := min(left, batch)
		t.Logf("to repeat: go test -tags e2e ./scripts -run '^TestChaos$' -scripts.faults=%d -scripts.draw=%d", n, seed)
		runShort(t, "testdata/chaos", "--faults", fmt.Sprint(n), "--draw", fmt.Sprint(seed), "--every", "6s")
	}
}

// TestFailoverOfThree runs transactions and groups while leaders, followers, the controller and a coordinator fail.
func TestFailoverOfThree(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	runShort(t, "failover", "--nodes", "3", "--duration", "30s", "--rate", "40/s", "--producers", "8")
}
