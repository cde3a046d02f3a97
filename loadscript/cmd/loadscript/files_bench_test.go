package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

var fileMB = flag.Int("file-mb", 200, "size of the files of BenchmarkFiles")

// BenchmarkFiles sends records of 1,000 bytes at full speed to a local broker, and verifies them. Each iteration sends
// generated ones, and then as many from a file. It runs the programs from `make build`.
//
//	of-generated   the median ratio of the file's acknowledged rate to that of the generated records
//	peak-MB        the greatest resident memory of loadscript in the last run
//	cpu-us/record  its CPU time, including the check of the file and the verification
func BenchmarkFiles(b *testing.B) {
	testenv.Heavy(b)
	dir, records := b.TempDir(), *fileMB*1000
	// Each load gets a new broker, so that none pays for the deletion of its predecessor's records.
	var c *cluster.Cluster
	restart := func(b *testing.B) {
		if c != nil {
			c.Stop()
		}
		syscall.Sync()
		var err error
		c, err = cluster.Start(context.Background(), cluster.Options{Binary: testenv.Program(b, "streambus"), Log: filepath.Join(dir, "broker.log")})
		if err != nil {
			b.Fatal(err)
		}
	}
	defer func() {
		if c != nil {
			c.Stop()
		}
	}()
	loadscript := func(b *testing.B, script string, args ...string) []byte {
		cmd := exec.CommandContext(b.Context(), testenv.Program(b, "loadscript"), append(args, "--brokers", c.Addrs()[0])...)
		var stderr strings.Builder
		cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(script), &stderr
		out, err := cmd.Output()
		// At full speed, the generator can be the bottleneck.
		if err != nil && cmd.ProcessState.ExitCode() != int(plan.ExitInvalid) {
			b.Fatalf("%v: %s", err, &stderr)
		}
		state := cmd.ProcessState
		b.ReportMetric(float64(state.SysUsage().(*syscall.Rusage).Maxrss)*1024/1e6, "peak-MB")
		b.ReportMetric(float64((state.UserTime()+state.SystemTime()).Microseconds())/float64(records), "cpu-us/record")
		return out
	}
	send := func(b *testing.B, flow string) (rate float64) {
		restart(b)
		script := fmt.Sprintf("t = topic('copy', partitions = 6)\nscenario('s', %s, executor = records(%d))", flow, records)
		var res report.Results
		err := json.Unmarshal(loadscript(b, script, "run", "-", "--format", "json"), &res)
		if err != nil || res.Scenarios[0].Totals.Acked != int64(records) {
			b.Fatal(err, res.Verdict)
		}
		b.Logf("%s: %.0f records/s", flow, res.Scenarios[0].Totals.AckedRate)
		return res.Scenarios[0].Totals.AckedRate
	}
	compare := func(b *testing.B, flow string) {
		var ratios []float64
		for b.Loop() {
			generated := send(b, "produce(t, value = gen.text(1000))")
			ratios = append(ratios, send(b, flow)/generated)
		}
		slices.Sort(ratios)
		b.ReportMetric(ratios[len(ratios)/2], "of-generated")
		b.Logf("ratios: %.2f", ratios)
	}
	send(b, `produce(topic("source", partitions = 6, keep = True), value = gen.text(1000))`)
	b.Run("capture", func(b *testing.B) {
		for b.Loop() {
			loadscript(b, "", "capture", "source", "--out", "data", "--force")
		}
	})
	b.Run("replay", func(b *testing.B) { compare(b, `replay("data", to = t)`) })
	b.Run("gen.file", func(b *testing.B) {
		writeLines(b, filepath.Join(dir, "data"), records, `{"id":%8[1]d,"text":"%.975[3]s"}`)
		compare(b, `produce(t, value = gen.file("data"))`)
	})
	b.Run("kcat", func(b *testing.B) {
		writeLines(b, filepath.Join(dir, "data"), records, `{"topic":"source","ts":%d,"partition":%d,"key":null,"payload":"%s"}`)
		compare(b, `replay("data", to = t)`)
	})
}

// writeLines writes n lines, whose format gets the line's number, a partition, and 1,000 bytes of text.
func writeLines(b *testing.B, path string, n int, format string) {
	file, createErr := os.Create(path)
	values, err := gen.NewValues(plan.Value{Kind: plan.ValueText, Size: 1000}, 1, 0, 1)
	if err = cmp.Or(err, createErr); err != nil {
		b.Fatal(err)
	}
	w := bufio.NewWriterSize(file, 1<<20)
	var text []byte
	for i := range n {
		text = values.Append(text[:0], 0)
		fmt.Fprintf(w, format+"\n", i, i/1000%6, text)
	}
	if err := cmp.Or(w.Flush(), file.Sync(), file.Close()); err != nil {
		b.Fatal(err)
	}
}
