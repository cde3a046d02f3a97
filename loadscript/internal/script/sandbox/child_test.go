//go:build e2e

package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/script"
)

// Read returns the same as Load: plan, pools, parameters, printed output and diagnostics.
func TestReadIsLoad(t *testing.T) {
	files, err := filepath.Glob("../testdata/design/*.star")
	if err != nil {
		t.Fatal(err)
	}
	for _, opts := range []script.Options{
		{Path: "x.star", Source: []byte("print('hello')\n" + smokeExample),
			Settings: []script.Setting{{Name: "unknown", Value: "5", Flag: "--unknown"}}},
		{Path: "x.star", Source: []byte("hold(5)\nx = y\n")},
		{Path: "x.star", Source: []byte{}},
		{Path: "x.star", Source: []byte(`scenario("a", produce("x", value = gen.json({})), rate = 1, duration = "5s", verify = [])`)},
		{Path: "../testdata/nothing.star"},
		{Path: "../testdata"},
	} {
		compareReads(t, opts)
	}
	for _, file := range files {
		compareReads(t, script.Options{Path: file})
	}
}

func compareReads(t *testing.T, opts script.Options) {
	t.Helper()
	var printed [2]strings.Builder
	var seen [2]string
	for i, read := range []func(context.Context, script.Options) (*script.Script, error){script.Load, Read} {
		opts.Print = &printed[i]
		s, err := read(context.Background(), opts)
		text, _ := json.MarshalIndent(s, "", " ")
		seen[i] = string(text)
		if s.Plan != nil {
			for _, p := range s.Plan.Pools() {
				seen[i] += fmt.Sprintf("pool %q\n", *p)
			}
		}
		seen[i] += fmt.Sprintf("unused %+v\nprinted %q\nerror %T %v missing %v\n", s.Unused, printed[i].String(), err,
			err, errors.Is(err, fs.ErrNotExist))
		var diags script.Errors
		if errors.As(err, &diags) {
			var out strings.Builder
			diags.Print(&out)
			seen[i] += out.String()
		}
	}
	if d := cmp.Diff(seen[0], seen[1]); d != "" {
		t.Errorf("%s: -Load +Read\n%s", opts.Path, d)
	}
}

// Whichever limit a script exceeds, the diagnostic names its line.
func TestReadBounds(t *testing.T) {
	for _, tc := range []struct{ name, text, want string }{
		{"a string", "# one\nx = 'a' * (1 << 29)\ny = x + 'b'\nz = [x + str(i) for i in range(10)]", "needs more than 192MiB of memory"},
		{"one allocation", "n = 1 << 28\nx = [0] * n", "needs more than 192MiB of memory"},
		{"too long a string", "x = 'a' * (1 << 40)", "the result is too large"},
		{"a list", "x = [0]\nfor i in range(60):\n    x = x + x", "needs more than 192MiB of memory"},
		{"a comprehension", "x = [[i, j] for i in range(1 << 30) for j in range(1 << 30)]", "memory|exceeded the limit of|ran for too long"},
		{"a built-in that never ends", "\nx = max(range(1 << 60))", "ran for too long"},
		{"nested values", "x = []\nfor i in range(2000000):\n    x = [x]\ny = str(x)", "nested too deeply|memory|ran for too long"},
		{"nested brackets", "x = " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000), "nested too deeply"},
		{"deep calls", "x = " + strings.Repeat("(", 200000), "nested too deeply"},
		{"a wide pool", "x = gen.custom(lambda: 'a' * (1 << 20), pool = 1000)", "64MiB"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if raceDetector && strings.Contains(tc.want, "memory") {
				t.Skip("the race detector's shadow memory is larger than any limit")
			}
			opts := script.Options{Path: "x.star", Source: []byte(tc.text + "\n" + smokeExample), MaxMemory: 192 << 20,
				MaxSteps: 3_000_000, Timeout: time.Minute}
			if tc.want == "64MiB" {
				opts.MaxMemory = 0 // reach the pool limit first, however late garbage is collected
			}
			if strings.Contains(tc.want, "ran for too long") {
				opts.Timeout = time.Millisecond
			}
			_, err := Read(context.Background(), opts)
			var diags script.Errors
			if !errors.As(err, &diags) {
				t.Fatalf("%T %v", err, err)
			}
			ok := false
			for _, want := range strings.Split(tc.want, "|") {
				ok = ok || strings.Contains(diags[0].Message, want)
			}
			if !ok || diags[0].Pos.File != "x.star" || diags[0].Source == "" {
				t.Errorf("%+v, want %s", diags[0], tc.want)
			}
		})
	}
}

// print() output reaches a file even though the child may not write files.
func TestReadPrintsToFile(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := Read(context.Background(),
		script.Options{Path: "x.star", Source: []byte("print('hello')\n" + smokeExample), Print: f}); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(f.Name()); string(text) != "x.star:1: hello\n" {
		t.Errorf("%q", text)
	}
}

// slowWriter keeps the child waiting, as a busy machine does.
type slowWriter struct{ once sync.Once }

func (w *slowWriter) Write(p []byte) (int, error) {
	w.once.Do(func() { time.Sleep(childGrace + 1500*time.Millisecond) })
	return len(p), nil
}

func TestWaitingDoesNotCountTowardsTheTimeLimit(t *testing.T) {
	t.Parallel()
	const fillsThePipe = "for i in range(300):\n    print('x' * 1000)\n"
	opts := script.Options{Path: "x.star", Source: []byte(fillsThePipe + smokeExample), Print: &slowWriter{}, Timeout: time.Second}
	if _, err := Read(t.Context(), opts); err != nil {
		t.Error(err)
	}
}
