//go:build e2e

package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestFailedBenchmarksAreNotRecorded(t *testing.T) {
	dir := t.TempDir()
	var out, errs bytes.Buffer
	err := run(context.Background(), []string{"-name", "x", "-record", "-dir", dir, "-last", dir, "--", "-run", "^$",
		"./no-such-package"}, &out, &errs)
	if err == nil {
		t.Fatal("no error for a missing package")
	}
	err = run(context.Background(), []string{"-name", "x", "-record", "-dir", dir, "-last", dir, "-exec", "--", "echo",
		"PASS"}, &out, &errs)
	if err == nil || !strings.Contains(err.Error(), "no benchmark was run") {
		t.Errorf("a run without any benchmark: %v", err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v was recorded", left)
	}
}

func TestLatestOutputIsSavedWithAPortableCommand(t *testing.T) {
	last := t.TempDir()
	jars, _ := filepath.Abs("bin/jars") // after an error, $PWD is missing below
	var out bytes.Buffer
	err := run(t.Context(), []string{"-name", "x", "-last", last, "-exec", "--", "echo", "BenchmarkX 1", "-kafka=" + jars}, &out, io.Discard)
	if text := read(filepath.Join(last, "x.txt")); err != nil || text != out.String() ||
		!strings.Contains(text, "\n# command: echo \"BenchmarkX 1\" -kafka=$PWD/bin/jars\nBenchmarkX 1 -kafka=") {
		t.Errorf("%v: kept %q, printed %q", err, text, out.String())
	}
}

func TestRawLinesGoToProgramsButNotToLogs(t *testing.T) {
	for _, log := range []bool{true, false} {
		out, err := os.Create(filepath.Join(t.TempDir(), "out"))
		if err != nil {
			t.Fatal(err)
		}
		errs := io.Discard
		if log {
			errs = out
		}
		err = run(t.Context(), []string{"-name", "x", "-last", t.TempDir(), "-brief", "-exec", "--",
			"echo", "BenchmarkX 1 5 ns/op"}, out, errs)
		out.Close()
		if text, _ := os.ReadFile(out.Name()); err != nil || bytes.Contains(text, []byte("5 ns/op")) == log {
			t.Errorf("with both streams in one file: %t; printed %q, %v", log, text, err)
		}
	}
}

func TestResultsBeforeAFailureAreKept(t *testing.T) {
	recorded, last := t.TempDir(), t.TempDir()
	err := run(t.Context(), []string{"-name", "x", "-record", "-dir", recorded, "-last", last, "-exec", "--",
		"sh", "-c", "echo BenchmarkX 1 5 ns/op; exit 1"}, io.Discard, io.Discard)
	text, _ := os.ReadFile(filepath.Join(last, "x.txt"))
	left, _ := os.ReadDir(recorded)
	if err == nil || len(left) > 0 || !bytes.HasPrefix(text, []byte("# incomplete: ")) || !bytes.HasSuffix(text, []byte("\nBenchmarkX 1 5 ns/op\n")) {
		t.Errorf("%v: recorded %v, kept %q", err, left, text)
	}
}

func TestPreflightNamesAMemoryFileSystem(t *testing.T) {
	c := describe(t.Context(), "/dev/shm", 0)
	if strings.HasPrefix(c.value("filesystem"), "tmpfs") != strings.Contains(c.value("preflight"), "tmpfs") {
		t.Errorf("the file system and the preflight checks disagree:\n%s", c)
	}
}

func TestConfigurationFormat(t *testing.T) {
	c := describe(context.Background(), t.TempDir(), 0)
	form := regexp.MustCompile(`^# [a-z][^\sA-Z]*: \S.*$`)
	lines := strings.Split(strings.TrimSuffix(c.String(), "\n"), "\n")
	for _, l := range lines {
		if !form.MatchString(l) {
			t.Errorf("%q is not # key: value", l)
		}
	}
	for _, key := range []string{"commit", "machine", "processor", "kernel", "governor", "filesystem", "disk", "go"} {
		if c.value(key) == "" {
			t.Errorf("no line for %s", key)
		}
	}
}

func TestBenchmarksWriteToTheNamedDirectoryWhateverGOTMPDIRIs(t *testing.T) {
	named, source := t.TempDir(), filepath.Join(t.TempDir(), "a_test.go")
	const text = `package a; import "testing"; func BenchmarkA(b *testing.B) { b.Log("data in", b.TempDir()) }`
	if err := os.WriteFile(source, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOTMPDIR", t.TempDir())
	t.Setenv("TMPDIR", named)
	var out, errs bytes.Buffer
	err := run(t.Context(), []string{"-name", "x", "-space", "0", "-last", t.TempDir(), "--",
		"-vet=off", "-bench", ".", "-benchtime", "1x", source}, &out, &errs)
	if err != nil || !strings.Contains(errs.String(), "suite in "+named+"\n") || !strings.Contains(out.String(), "data in "+named+"/") {
		t.Errorf("%v\n%s%s", err, &errs, &out)
	}
}
