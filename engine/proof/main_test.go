package proof

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

// victimEnv makes the test binary run as the victim, which therefore has the same build tags and needs no separate
// build.
const victimEnv = "STREAMBUS_PROOF_VICTIM"

func TestMain(m *testing.M) {
	if os.Getenv(victimEnv) != "" {
		os.Exit(victim.Main(os.Args[1:]))
	}
	goleak.VerifyTestMain(hang.Guard(m))
}

var seedFlag = flag.Uint64("proof.seed", 0, "seed of the randomized tests; 0 uses the test tier's seed")

// seeded returns the seed and a function that formats the command to reproduce the test.
func seeded(t *testing.T) (seed uint64, repeat func(seed uint64, flags string) string) {
	seed = testenv.Seed(*seedFlag)
	return seed, func(seed uint64, flags string) string {
		return fmt.Sprintf("\nrepeat: go test ./engine/proof -count=1 -run '^%s$' -proof.seed=%d %s", t.Name(), seed, flags)
	}
}

func newRand(seed, stream uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, stream)) }

// hangTimeout ends a test that hangs. It is over a hundred times longer than any step should take.
const hangTimeout = 2 * time.Minute

// mustFinish runs f and panics if f takes longer than hangTimeout.
func mustFinish(what string, f func()) {
	alarm := time.AfterFunc(hangTimeout, func() { panic("hangs: " + what) })
	defer alarm.Stop()
	f()
}
