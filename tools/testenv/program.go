package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// The Makefile sets GOGC for the test binary, whose runtime has read it by now. The programs must run as they do for users.
func init() {
	if os.Getenv("TEST_BIN") != "" {
		_ = os.Unsetenv("GOGC") // The name is valid.
	}
}

// Root returns the module's root directory.
var Root = sync.OnceValue(func() string {
	dir, err := os.Getwd()
	for err == nil && dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "tools", "testenv")); err == nil {
			return dir
		}
		dir = filepath.Dir(dir)
	}
	panic(fmt.Sprintf("testenv: the working directory is outside the module (%v)", err))
})

// Bin returns the directory that holds the programs of "make build". "make test-e2e" builds them once and names the
// directory in TEST_BIN. Under a plain "go test -tags e2e", the first call runs "make test-programs".
func Bin(t testing.TB) string {
	t.Helper()
	dir, err := bin()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// Program returns the path of one of the programs in Bin, such as "streambus" or "loadscript".
func Program(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(Bin(t), name)
}

var bin = sync.OnceValues(func() (string, error) {
	if dir := os.Getenv("TEST_BIN"); dir != "" {
		return dir, nil
	}
	if out, err := exec.Command("make", "-C", Root(), "test-programs").CombinedOutput(); err != nil {
		return "", fmt.Errorf("make test-programs: %w\n%s", err, out)
	}
	return filepath.Join(Root(), "bin"), nil
})
