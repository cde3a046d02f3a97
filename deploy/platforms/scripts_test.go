//go:build platforms && linux

package platforms

import (
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// isolated runs a case as PID 1, so that prepare-data-dir stays in the case's mount namespace. The case gets an empty
// /var/lib, /var/log and /run, and a copy of /etc.
const isolated = `ln -s "$1/deploy" deploy && cp -a /etc etc
	exec unshare --mount --pid --kill-child --mount-proc bash -ec '
		mount --bind etc /etc
		for dir in /var/lib /var/log /run; do mount -t tmpfs -o mode=755 empty $dir; done
		exec bash case.sh'`

// TestScripts runs the package's scripts in states that would take a guest too long.
func TestScripts(t *testing.T) {
	t.Parallel()
	installed(t, "")
	forEachCase(t, "namespace", "data-dir", func(t *testing.T, _, dir string) {
		checkPassed(t, shell(t, dir, isolated, testenv.Root()))
	})
}
