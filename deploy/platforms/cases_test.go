//go:build platforms && linux

package platforms

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// hangTimeout only turns a hang into a failure. It expires before the timeout of go test, which would lose the case's
// output and leave its processes running.
func hangTimeout(t *testing.T) time.Duration {
	const limit = 30 * time.Minute
	if deadline, ok := t.Deadline(); ok {
		return min(limit, time.Until(deadline)-10*time.Second)
	}
	return limit
}

// forEachCase runs the scripts of a directory in testdata: the short one at every commit, and all of them at night. Each
// gets a directory with case.sh, lib.sh and the manual's blocks.
func forEachCase(t *testing.T, kind, short string, run func(t *testing.T, name, dir string)) {
	scripts, err := filepath.Glob(filepath.Join("testdata", kind, "*.sh"))
	if err != nil || !slices.Contains(scripts, filepath.Join("testdata", kind, short+".sh")) {
		t.Fatalf("%s is not among %v: %v", short, scripts, err)
	}
	for _, script := range scripts {
		name := strings.TrimSuffix(filepath.Base(script), ".sh")
		t.Run(name, func(t *testing.T) {
			if name != short && !testenv.Nightly() {
				t.Skip("set TEST_NIGHTLY=1")
			}
			dir := t.TempDir()
			write(t, dir+"/case.sh", readAll(t, script))
			write(t, dir+"/lib.sh", readAll(t, "testdata/lib.sh"))
			for block, text := range guideBlocks(t) {
				write(t, dir+"/guide/"+block, strings.ReplaceAll(text, "amd64", runtime.GOARCH))
			}
			run(t, name, dir)
		})
	}
}

// installed returns the path of something that .ci/install provides, and skips the test without it.
func installed(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(testenv.Root(), "bin/platforms", name)
	if _, err := os.Stat(path); err != nil || os.Geteuid() != 0 {
		t.Skipf("this needs root and %s; see .ci/install", path)
	}
	return path
}

// shell runs Bash commands in dir, with args as $1 and so on, and returns their output.
func shell(t *testing.T, dir, commands string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout(t))
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-euo", "pipefail", "-c", commands, "bash"}, args...)...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = append(cmd.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin") // as in .ci/install
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// write creates an executable file, and its directory.
func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// checkPassed fails unless a script has reached its end, which lib.sh reports.
func checkPassed(t *testing.T, output string) {
	t.Helper()
	if !strings.Contains(output, "\ncase exited with 0") {
		t.Fatal(output)
	}
	t.Log(output)
}
