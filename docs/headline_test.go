//go:build e2e

package docs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// headlinePrograms types three programs without further arguments. It interrupts the spike, which takes five minutes,
// when the load has begun.
const headlinePrograms = `
await() { until grep -qF -- "$2" $1; do kill -0 $! || { cat $1; exit 1; }; sleep 0.1; done; }

streambus broker >broker.log 2>&1 &
await broker.log 'broker is ready'
grep -F "data_dir=$(pwd -P)/streambus-data" broker.log
echo hello | streambus topic produce greetings
kill -TERM $!; wait $!
test -d streambus-data/greetings-0

loadscript run spike.star >spike.log 2>&1 &
await spike.log achieved
kill -TERM $!; wait $! || true
grep -F '"name": "spike"' loadscript-results/*/results.json || { cat spike.log; exit 1; }

{ governor || test $? = 1; } | grep 'CPU governor' # 1: this machine is pinned to its lowest frequency
`

// headlineMake runs one short case of the storage suite.
const headlineMake = `
export BENCH='Storage_Read/hot/batch=1KiB' BENCHTIME=5ms COUNT=1 FILL=0 RESULTS=$PWD/latest
(cd "$REPO" && make benchmark-storage) 2>&1 | tee storage.log
grep -F '[1/1] Read hot' storage.log
grep 'read of the newest record' storage.log
`

// TestHeadlineCommands types the four main commands in a clone, and the programs as a package installs them: as links
// on the PATH, far from any script.
func TestHeadlineCommands(t *testing.T) {
	repo, isolated, installed := testenv.Root(), canIsolate(t), t.TempDir()
	for _, name := range []string{"streambus", "loadscript", "governor"} {
		if err := os.Symlink(testenv.Program(t, name), filepath.Join(installed, name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ name, dir, path, commands string }{
		{"clone", scratch(t, repo, nil), testenv.Bin(t), headlinePrograms + headlineMake},
		{"package", testenv.MemDir(t), installed, headlinePrograms},
	} {
		t.Run(c.name, func(t *testing.T) {
			if isolated {
				t.Parallel()
			}
			setup := "set -eu -o pipefail\ntrap 'jobs -pr | xargs -r kill' EXIT\nREPO=" + quote(repo) + " PATH=" + quote(c.path) + ":$PATH\n"
			if out, err := run(t, c.dir, setup+c.commands, isolated, 10*time.Minute); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
