// Package checks tests whether a machine is suitable for benchmarking.
//
// The checks change no settings, and the disk probe removes its file. A check is fatal only if its failure would
// invalidate the results or prevent the run. The caller decides what to do about failures.
//
//	results := checks.Quick(ctx)                  // 250 ms, local machine only; for reports
//	results := checks.Run(ctx, checks.Options{…}) // everything; used by preflight
//	if checks.Fatal(results) { … }
//
// A check that cannot determine its value passes, with Current set to "unknown".
package checks

import (
	"cmp"
	"context"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// Severity is the consequence of a failed check.
type Severity string

const (
	Warning Severity = "warning" // results may be worse or noisier, or a preparation is missing
	Stop    Severity = "fatal"   // results would be invalid, or the test cannot run
)

// Result is the outcome of one check.
type Result struct {
	Condition string   `json:"condition"`
	Required  string   `json:"required"`
	Current   string   `json:"current"`
	Severity  Severity `json:"severity"`
	Passed    bool     `json:"passed"`
	Do        string   `json:"do,omitempty"` // advice; empty if the check passed
}

// unknown is Current for a value that cannot be determined. Such a check passes.
const unknown = "unknown"

// newCheck returns a check whose value is still unknown, and whose failure is a warning.
func newCheck(condition, required string) Result {
	return Result{Condition: condition, Required: required, Current: unknown, Severity: Warning, Passed: true}
}

// judged returns the check with its value, and with the advice if it has failed.
func (r Result) judged(current string, passed bool, advice string) Result {
	r.Current, r.Passed = current, passed
	if !passed {
		r.Do = advice
	}
	return r
}

// fatal returns the check with the severity Stop.
func (r Result) fatal() Result {
	r.Severity = Stop
	return r
}

// Fatal reports whether a fatal check failed.
func Fatal(all []Result) bool {
	return slices.ContainsFunc(all, func(r Result) bool { return !r.Passed && r.Severity == Stop })
}

// Options selects the checks. The zero value checks only the local machine.
type Options struct {
	Root      string        // parent of proc and sys; default /
	Window    time.Duration // how long to sample background load; default 1 s
	Dir       string        // the test's data directory; empty skips the disk checks
	NeedSpace int64         // required free bytes in Dir; default 1 GiB
	NeedWrite int64         // required flushed write throughput in bytes/s; 0 accepts any
	Limits    bool          // also measure the throughput and IOPS of the volume of Dir
	Brokers   []string      // host:port of each broker to probe
	DialTLS   Dial          // nil for plaintext
	Bandwidth bool          // also measure the bandwidth to each broker
	Metrics   []string      // the brokers' metrics URLs, which must respond
	Baseline  string        // directory of recorded results; empty skips the check
	Rollback  string        // file with the rollback plan
	Checklist bool          // check monitoring and the rollback plan even if Metrics and Rollback are empty
}

// QuickWindow is how long Quick samples the machine's load.
const QuickWindow = 250 * time.Millisecond

// Quick runs the local checks that matter to every benchmark. It takes QuickWindow and writes nothing. Call it before
// the load starts.
func Quick(ctx context.Context) []Result { return system{root: "/"}.quick(ctx, QuickWindow) }

func (s system) quick(ctx context.Context, window time.Duration) []Result {
	all := append(s.load(ctx, window), Power(s.path("sys"))...)
	return append(all, s.cpuQuota(runtime.NumCPU()), s.clockSource(), s.hugePages(), s.swap())
}

// DataDir checks the file system that holds dir: its type, its mount options, and that need bytes are free. It writes
// nothing.
func DataDir(dir string, need int64) []Result {
	space, _ := DiskSpace(dir, need)
	return append(system{root: "/"}.fileSystem(dir), space)
}

// Run runs all checks that o selects.
func Run(ctx context.Context, o Options) []Result {
	s := system{root: cmp.Or(o.Root, "/")}
	all := append(s.quick(ctx, cmp.Or(o.Window, time.Second)), uring(), openFiles(), lockedMemory(), s.maps())
	if o.Dir != "" {
		all = append(all, s.fileSystem(o.Dir)...)
		all = append(all, disk(ctx, o.Dir, cmp.Or(o.NeedSpace, 1<<30), o.NeedWrite, o.Limits)...)
	}
	if anyRemote(o.Brokers) {
		all = append(all, clockSynced())
	}
	for _, b := range o.Brokers {
		all = append(all, network(ctx, b, o.DialTLS, o.Bandwidth)...)
	}
	return append(all, checklist(ctx, o)...)
}

// system is the machine's /proc and /sys.
type system struct{ root string }

func (s system) path(parts ...string) string {
	return filepath.Join(append([]string{s.root}, parts...)...)
}
