package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/internal/checks"
)

// configuration holds the "# key: value" lines above the results, in order.
type configuration struct{ keys, values []string }

func (c *configuration) set(key, value string) {
	if value = strings.Join(strings.Fields(value), " "); value == "" {
		value = "unknown"
	}
	c.keys, c.values = append(c.keys, key), append(c.values, value)
}

func (c *configuration) value(key string) string {
	for i, k := range c.keys {
		if k == key {
			return c.values[i]
		}
	}
	return ""
}

// String formats the lines as comments. benchstat would not compare results whose configuration lines differ, as the
// commit and the date always do.
func (c *configuration) String() string {
	var b strings.Builder
	for i, k := range c.keys {
		fmt.Fprintf(&b, "# %s: %s\n", k, c.values[i])
	}
	return b.String()
}

// describe returns the commit, the machine and the disk that holds dir. Undetermined values are "unknown".
func describe(ctx context.Context, dir string) *configuration {
	c := &configuration{}
	name, changes := commit(ctx)
	c.set("commit", name)
	if changes != "" {
		c.set("changes", changes)
	}
	c.set("date", time.Now().UTC().Format(time.RFC3339))
	c.set("machine", machine())
	c.set("processor", field("/proc/cpuinfo", "model name"))
	c.set("cores", fmt.Sprint(runtime.NumCPU()))
	c.set("memory", field("/proc/meminfo", "MemTotal"))
	c.set("kernel", line("/proc/sys/kernel/osrelease"))
	c.set("governor", governor("/sys/devices/system/cpu"))
	m := mountOf(read("/proc/self/mountinfo"), dir)
	c.set("filesystem", m.describe())
	c.set("disk", m.disk())
	if v := os.Getenv("STREAMBUS_BENCH_VOLUME"); v != "" { // set by bench/volume
		c.set("volume", v)
	}
	c.set("go", runtime.Version())
	c.set("load", line("/proc/loadavg"))
	if !bare.Filling() {
		c.set("page-cache", "not filled (FILL=0)")
	}
	c.set("preflight", preflight(append(checks.Quick(ctx), checks.DataDir(dir, 1<<30)...)))
	return c
}

// commit returns the commit hash. If the tree has changes, it appends "-dirty", and returns a hash of those changes.
func commit(ctx context.Context) (name, changes string) {
	id, err := exec.CommandContext(ctx, "git", "rev-parse", "--short=12", "HEAD").Output()
	if err != nil {
		return "unknown", ""
	}
	name = strings.TrimSpace(string(id))

	// Ignore the files that benchmark runs write.
	status, err := exec.CommandContext(ctx, "git", "status", "--porcelain", "-z", "-uall", "--no-renames", "--", ":/",
		":/!bench/results", ":/!docs").Output()
	if err != nil {
		return name + "-dirty", ""
	} else if len(status) == 0 {
		return name, ""
	}
	sum := sha256.New()
	for entry := range strings.SplitSeq(strings.TrimSuffix(string(status), "\x00"), "\x00") {
		path := entry[len("XY "):]
		fmt.Fprintf(sum, "%s\x00%s\x00", path, read(path))
	}
	return name + "-dirty", fmt.Sprintf("%.6x", sum.Sum(nil))
}

// preflight summarizes the failed checks.
func preflight(all []checks.Result) string {
	var failed []string
	for _, r := range all {
		if !r.Passed {
			failed = append(failed, fmt.Sprintf("%s is %s (%s)", r.Condition, r.Current, r.Required))
		}
	}
	if len(failed) == 0 {
		return "passed"
	}
	return strings.Join(failed, "; ")
}

func machine() string {
	name := line("/sys/class/dmi/id/sys_vendor") + " " + line("/sys/class/dmi/id/product_name")
	if strings.TrimSpace(name) == "" && strings.Contains(read("/proc/cpuinfo"), "hypervisor") {
		name = "virtual"
	}
	return name + " " + runtime.GOOS + "/" + runtime.GOARCH
}

// governor returns the CPUs' frequency governors, or "none" without cpufreq.
func governor(cpus string) string {
	files, _ := filepath.Glob(filepath.Join(cpus, "cpu[0-9]*", "cpufreq", "scaling_governor")) // the pattern is valid
	var names []string
	for _, f := range files {
		if g := line(f); g != "" && !slices.Contains(names, g) { // an offline CPU has none
			names = append(names, g)
		}
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ",")
}

// mount is one line of mountinfo.
type mount struct{ device, point, options, fs, source string }

// mountOf returns the mount with the longest mount point at or above dir.
func mountOf(mountinfo, dir string) (best mount) {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	for l := range strings.Lines(mountinfo) {
		before, after, ok := strings.Cut(l, " - ")
		a, b := strings.Fields(before), strings.Fields(after)
		if !ok || len(a) < 6 || len(b) < 2 {
			continue
		}
		m := mount{device: a[2], point: a[4], options: a[5], fs: b[0], source: b[1]}
		if len(b) > 2 {
			m.options += "; " + b[2] // superblock options, such as discard
		}
		inside := m.point == "/" || dir == m.point || strings.HasPrefix(dir, m.point+"/")
		if inside && len(m.point) >= len(best.point) { // a later mount on the same point shadows an earlier one
			best = m
		}
	}
	return best
}

func (m mount) describe() string {
	if m.fs == "" {
		return ""
	}
	return fmt.Sprintf("%s on %s (%s)", m.fs, m.point, m.options)
}

// disk describes the block device and its queue settings.
func (m mount) disk() string {
	if m.source == "" {
		return ""
	}
	sys, err := filepath.EvalSymlinks("/sys/dev/block/" + m.device)
	if err != nil {
		return m.source
	}
	if _, err := os.Stat(filepath.Join(sys, "queue")); err != nil {
		sys = filepath.Dir(sys) // a partition uses its disk's queue
	}
	out := m.source + " " + line(filepath.Join(sys, "device", "model"))
	for _, what := range []string{"rotational", "write_cache", "scheduler"} {
		if v := line(filepath.Join(sys, "queue", what)); v != "" {
			out += ", " + what + " " + v
		}
	}
	return out
}

// read returns a file's content, or "" on error.
func read(name string) string {
	b, err := os.ReadFile(name)
	if err != nil {
		return ""
	}
	return string(b)
}

func line(name string) string {
	first, _, _ := strings.Cut(read(name), "\n")
	return strings.TrimSpace(first)
}

// field returns the value of "key : value" in a /proc file.
func field(name, key string) string {
	for s := bufio.NewScanner(strings.NewReader(read(name))); s.Scan(); {
		if k, v, ok := strings.Cut(s.Text(), ":"); ok && strings.TrimSpace(k) == key {
			return strings.TrimSpace(v)
		}
	}
	return ""
}
