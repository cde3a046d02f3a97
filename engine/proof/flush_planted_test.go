//go:build e2e && linux

package proof

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// removedFlush is an edit of a file under engine that removes one flush, and the strategy that must then lose data.
type removedFlush struct{ name, strategy, file, old, new string }

var removedFlushes = []removedFlush{
	{"RWF_DSYNC", "uring-shared", "internal/uring/ring.go", "sqe.OpcodeFlags = rwfDsync", "sqe.OpcodeFlags = 0"},
	{"link", "uring-linked", "internal/uring/ring.go", "sqe.Flags = giouring.SqeIOLink", "sqe.Flags = 0"},
	{"linked-sync", "uring-linked", "internal/uring/commit.go", "if op.Durable && op.Extends {",
		"if op.Durable = op.Durable && !op.Extends; false {"},
	{"shared-sync", "uring-shared", "place.go", "if !s.write.Durable {", "if false {"},
	{"shared-sync-of-one-log", "uring-shared", "internal/commit/writer.go", "w.q.Sync(w.syncs)", "w.q.Sync(w.syncs[:2])"},
	{"shared-sync-of-the-frame", "uring-shared", "internal/commit/writer.go", "w.q.Sync(w.syncs)", "w.q.Sync(w.syncs[1:])"},
	{"buffered-placing", "uring-buffered", "place.go", "s.bytes)\n\tt.syncLater(&s.write)", "s.bytes)"},
	{"large-frame", "uring-shared", "internal/commit/writer.go", "frameOnly {\n\t\treturn f.Sync()", "frameOnly {\n\t\treturn nil"},
	{"fallback-frame", "fallback", "internal/commit/writer.go", "frameOnly {\n\t\treturn f.Sync()", "frameOnly {\n\t\treturn nil"},
	{"fallback-shared-sync", "fallback", "disk/queue.go", "{ return op.File.Sync() }", "{ return nil }"},
	{"threads-sync", "threads-linked", "disk/queue.go", "op.Err == nil && op.Durable {", "op.Err == nil && op.Durable && !op.Extends {"},
	{"threads-frame", "threads-shared", "disk/queue.go", "op.Err == nil && op.Durable {", "op.Err == nil && op.Durable && op.Extends {"},
	{"fdatasync", "fallback", "disk/os_linux.go", "unix.Fdatasync(o.fd)", "error(nil)"},
	{"checkpoint-segments", "uring-shared", "checkpoint.go", "disk.SyncAll(c.e.o.FS, files)", "error(nil)"},
	{"checkpoint-relaxed", "fallback-relaxed", "checkpoint.go", "disk.SyncAll(c.e.o.FS, files)", "error(nil)"},
	{"checkpoint-name", "fallback", "internal/commit/checkpoint.go", "return d.SyncDir(path.Dir(name))", "_ = path.Dir\n\treturn nil"},
	{"replaced-file", "fallback", "disk/replace.go", "err = f.Sync()", "err = nil"},
	{"interval", "uring-relaxed", "tasks.go", "if p.dirty && !l.core.Closed() {", "if false && p.dirty {"},
}

// source returns the path of the file and its edited text.
func (f removedFlush) source(t *testing.T) (path, edited string) {
	path = filepath.Join(testenv.Root(), "engine", f.file)
	src, err := os.ReadFile(path)
	if n := strings.Count(string(src), f.old); err != nil || n != 1 {
		t.Fatalf("%s contains %q %d times, want once: %v", f.file, f.old, n, err)
	}
	return path, strings.Replace(string(src), f.old, f.new, 1)
}

// TestPlantedFlushes checks that each removal still matches the source. A nightly run also compiles the engine with
// each, and requires TestFlush to lose data.
func TestPlantedFlushes(t *testing.T) {
	for _, f := range removedFlushes {
		t.Run(f.name, func(t *testing.T) {
			path, edited := f.source(t)
			if !testenv.Nightly() {
				return
			}
			dir := t.TempDir()
			replacement, overlay := filepath.Join(dir, "edited.go"), filepath.Join(dir, "overlay.json")
			spec, err := json.Marshal(map[string]any{"Replace": map[string]string{path: replacement}})
			if err := errors.Join(err, os.WriteFile(replacement, []byte(edited), 0o600), os.WriteFile(overlay, spec, 0o600)); err != nil {
				t.Fatal(err)
			}
			out, _ := exec.Command("go", "test", "-overlay", overlay, "-tags", "iouring,e2e", "-ldflags=-checklinkname=0", "-vet=off",
				"-count=1", "-v", "-run", "^TestFlush$/ext4/^"+f.strategy+"$", ".").CombinedOutput()
			switch _, loss, lost := strings.Cut(string(out), lostData); {
			case lost:
				loss, _, _ = strings.Cut(loss, "\n")
				t.Log(lostData + loss)
			case strings.Contains(string(out), "--- SKIP"):
				t.Skipf("%s", out)
			default:
				t.Errorf("TestFlush lost no data:\n%s", out)
			}
		})
	}
}
