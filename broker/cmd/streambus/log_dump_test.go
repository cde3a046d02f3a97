package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/proof/flushwatch"
)

// dataDir creates a data directory with one log. It has a sealed segment, a compressed batch, and batches with and
// without a producer ID.
func dataDir(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	e, err := engine.Open(context.Background(), engine.Options{Dir: dir, CommitFileBytes: 64 << 10, ReserveBytes: -1, ScrubInterval: -1})
	must(t, err)
	w := flushwatch.New()
	l, err := e.OpenLog("orders-0", engine.LogOptions{SegmentBytes: 600, IndexIntervalBytes: 100, Observer: w})
	must(t, err)
	for i := range 6 {
		at, err := l.Append(makeBatch(i), batch.Epoch(i/2), nil)
		must(t, err)
		must(t, w.Wait(at.Last+1))
	}
	// the log has rolled; wait until the first segment is sealed
	for deadline := time.Now().Add(time.Minute); ; runtime.Gosched() {
		_, err := os.Stat(filepath.Join(dir, "orders-0", fmt.Sprintf("%020d.seal", 0)))
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the first segment is not sealed: %v", err)
		}
	}
	must(t, e.Close())
	must(t, os.WriteFile(filepath.Join(dir, ".lock"), []byte("4711\n"), 0o600))
	return dir
}

func makeBatch(i int) batch.Batch {
	b := batch.Builder{ProducerID: 7, ProducerEpoch: 1, BaseSequence: batch.Sequence(i / 2), Sequenced: i%2 == 0}
	b.Add(time.UnixMilli(1700000000000+int64(i)), []byte("key"),
		fmt.Appendf(nil, "a value\x00\x1b[31m %d %0*d", i, 70, 0), batch.Header{Key: []byte("h"), Value: []byte{0xff}})
	if i == 5 {
		b.Add(time.UnixMilli(1700000000009), nil, nil)
	}
	out := b.Batch()
	if i != 3 {
		return out
	}
	var packed bytes.Buffer
	packed.Write(out[:batch.HeaderSize])
	z := gzip.NewWriter(&packed)
	if _, err := z.Write(out.Records()); err != nil {
		panic(err) // cannot happen with a bytes.Buffer
	}
	if err := z.Close(); err != nil {
		panic(err) // cannot happen with a bytes.Buffer
	}
	out = packed.Bytes()
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-batch.Overhead))
	binary.BigEndian.PutUint16(out[21:], uint16(batch.Gzip))
	binary.BigEndian.PutUint32(out[17:], out.ComputeCRC())
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runLog returns what a subcommand of `streambus log` prints.
func runLog(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	root := rootCommand()
	root.SetArgs(append([]string{"log"}, args...))
	root.SetOut(&out)
	root.SetErr(&out)
	must(t, root.Execute())
	return out.String()
}

// normalizeDump replaces the values that vary between runs: commit log generations and the checksums over random data or
// times.
func normalizeDump(s, dir string) string {
	s = strings.ReplaceAll(s, dir, "DATA")
	s = regexp.MustCompile(`(?m)^((?:file|frame|mark) .*) [0-9a-f]{16} (.*)$`).ReplaceAllString(s, "$1 GENERATION $2")
	s = regexp.MustCompile(`(?m)^((?:file|frame|mark) .*) [0-9a-f]{8} +((?:no +|yes +)?(?:ok|bad))$`).ReplaceAllString(s, "$1 CRC $2")
	return regexp.MustCompile(`(?m)^(recap .*) [0-9a-f]{8} (ok|bad)$`).ReplaceAllString(s, "$1 CRC $2")
}

func TestDumpOfEachFileType(t *testing.T) {
	dir := dataDir(t)
	log := filepath.Join(dir, "orders-0")
	for name, args := range map[string][]string{
		"checkpoint": {filepath.Join(dir, "checkpoint")},
		"lock":       {filepath.Join(dir, ".lock")},
		"commit":     {filepath.Join(dir, "commit", fmt.Sprintf("%020d.commit", 0))},
		"meta":       {filepath.Join(log, "log.meta")},
		"recap":      {filepath.Join(log, "recap")},
		"segment":    {filepath.Join(log, fmt.Sprintf("%020d.log", 0))},
		"index":      {filepath.Join(log, fmt.Sprintf("%020d.index", 0))},
		"timeindex":  {filepath.Join(log, fmt.Sprintf("%020d.timeindex", 0))},
		"seal":       {"--records", filepath.Join(log, fmt.Sprintf("%020d.seal", 0))},
		"values":     {"--values", "--from=2", log},
		"json":       {"--values", "--format=json", "--max=5", filepath.Join(log, fmt.Sprintf("%020d.log", 0))},
	} {
		t.Run(name, func(t *testing.T) {
			got := normalizeDump(runLog(t, append([]string{"dump"}, args...)...), dir)
			golden := filepath.Join("testdata", "dump", name+".golden")
			if *rewrite {
				must(t, os.WriteFile(golden, []byte(got), 0o644))
			}
			want, err := os.ReadFile(golden)
			must(t, err)
			if got != string(want) {
				t.Errorf("got\n%s\nwant\n%s\n(go test ./broker/cmd/streambus -run TestDumpOfEachFileType -rewrite)", got, want)
			}
		})
	}
}

// Every row has as many columns as its heading, and text output is printable ASCII.
func TestDumpColumns(t *testing.T) {
	dir := dataDir(t)
	stdout := runLog(t, "dump", "--values", dir)
	columns := 0
	for line := range strings.Lines(stdout) {
		if strings.ContainsFunc(strings.TrimSuffix(line, "\n"), func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("not printable ASCII: %q", line)
		}
		switch n := len(strings.Fields(line)); {
		case strings.HasPrefix(line, "# "):
		case strings.HasPrefix(line, "#"):
			columns = n
		case n != columns:
			t.Errorf("%d columns, the heading has %d: %s", n, columns, line)
		}
	}
	stdout = runLog(t, "dump", "--values", "--format=json", dir)
	for line := range strings.Lines(stdout) {
		var o map[string]any
		if err := json.Unmarshal([]byte(line), &o); err != nil || o["kind"] == nil || o["file"] == nil {
			t.Errorf("%v: %s", err, line)
		}
	}
}
