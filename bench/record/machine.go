package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/bench/support/cpufreq"
)

// configuration holds the "# key: value" lines above the results, in order. They are comments, because benchstat would not
// compare results whose configuration lines differ, as the commit and the date always do.
type configuration struct{ strings.Builder }

func (c *configuration) set(key, value string) {
	fmt.Fprintf(c, "# %s: %s\n", key, cmp.Or(strings.Join(strings.Fields(value), " "), "unknown"))
}

func (c *configuration) value(key string) string { return field(c.String(), "# "+key) }

// describe returns the commit, the machine and the disk that holds dir. Undetermined values are "unknown".
func describe(ctx context.Context, dir string, space int64) *configuration {
	c := &configuration{}
	name, changes := commit(ctx)
	c.set("commit", name)
	if changes != "" {
		c.set("changes", changes)
	}
	c.set("date", time.Now().UTC().Format(time.RFC3339))
	c.set("machine", machine())
	c.set("processor", field(read("/proc/cpuinfo"), "model name"))
	c.set("cores", fmt.Sprint(runtime.NumCPU()))
	c.set("memory", field(read("/proc/meminfo"), "MemTotal"))
	c.set("kernel", line("/proc/sys/kernel/osrelease"))
	c.set("governor", governor())
	m := mount(*cmp.Or(checks.MountOf(dir), &procfs.MountInfo{}))
	c.set("filesystem", m.describe())
	c.set("journal", m.journal())
	c.set("disk", m.disk())
	c.set("fua", map[string]string{"0": "no", "1": "yes"}[line(filepath.Join(m.drive(), "queue", "fua"))])
	if v := os.Getenv("STREAMBUS_BENCH_VOLUME"); v != "" { // set by bench/volume
		c.set("volume", v)
	}
	c.set("go", runtime.Version())
	c.set("load", line("/proc/loadavg"))
	if !bare.Filling() {
		c.set("page-cache", "not filled (FILL=0)")
	}
	c.set("preflight", preflight(append(checks.Quick(ctx), checks.DataDir(dir, space)...)))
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
	return cmp.Or(strings.Join(failed, "; "), "passed")
}

func machine() string {
	name := line("/sys/class/dmi/id/sys_vendor") + " " + line("/sys/class/dmi/id/product_name")
	if strings.TrimSpace(name) == "" && strings.Contains(read("/proc/cpuinfo"), "hypervisor") {
		name = "virtual"
	}
	return name + " " + runtime.GOOS + "/" + runtime.GOARCH
}

// governor returns the CPUs' frequency governors, or "none" without cpufreq.
func governor() string {
	state, err := cpufreq.Tree{Sys: "/sys"}.Read()
	if err != nil {
		return ""
	}
	names := map[string]bool{}
	for _, p := range state.Policies {
		names[p.Governor] = true
	}
	return cmp.Or(strings.Join(slices.Sorted(maps.Keys(names)), ","), "none")
}

// mount is the mount of the measured directory, or the zero value if that is unknown.
type mount procfs.MountInfo

func (m mount) describe() string {
	if m.FSType == "" {
		return ""
	}
	list := func(options map[string]string) (all []string) {
		for _, name := range slices.Sorted(maps.Keys(options)) {
			all = append(all, strings.TrimSuffix(name+"="+options[name], "="))
		}
		return all
	}
	return fmt.Sprintf("%s on %s (%s; %s)", m.FSType, m.MountPoint, strings.Join(list(m.Options), ","), strings.Join(list(m.SuperOptions), ","))
}

// journal says whether the file system has a journal, or returns "" if that is unknown.
func (m mount) journal() string {
	if m.FSType != "ext4" {
		return map[string]string{"xfs": "yes", "btrfs": "copy-on-write", "zfs": "copy-on-write", "tmpfs": "none"}[m.FSType]
	}
	device, _ := os.Readlink("/sys/dev/block/" + m.MajorMinorVer) // without it, the task is unknown
	switch line(filepath.Join("/sys/fs/ext4", filepath.Base(device), "journal_task")) {
	case "":
		return ""
	case "<none>":
		return "none"
	}
	return "yes"
}

// drive returns the sysfs directory of the drive. Btrfs has a device number of its own, so the source comes first.
func (m mount) drive() string {
	source, _ := filepath.EvalSymlinks(m.Source) // a source such as /dev/root may not exist
	for _, link := range []string{"/sys/class/block/" + filepath.Base(source), "/sys/dev/block/" + m.MajorMinorVer} {
		sys, _ := filepath.EvalSymlinks(link)
		for _, dir := range []string{sys, filepath.Dir(sys)} { // a partition uses its disk's queue
			if line(filepath.Join(dir, "queue", "rotational")) != "" {
				return dir
			}
		}
	}
	return ""
}

// disk describes the block device and its queue settings.
func (m mount) disk() string {
	sys := m.drive()
	if sys == "" {
		return m.Source
	}
	out := m.Source + " " + line(filepath.Join(sys, "device", "model"))
	for _, what := range []string{"rotational", "write_cache", "scheduler"} {
		if v := line(filepath.Join(sys, "queue", what)); v != "" {
			out += ", " + what + " " + v
		}
	}
	return out
}

// read returns a file's content, or "" on error.
func read(name string) string {
	b, _ := os.ReadFile(name)
	return string(b)
}

func line(name string) string {
	first, _, _ := strings.Cut(read(name), "\n")
	return strings.TrimSpace(first)
}

// field returns the value of "key : value" among the lines of a text.
func field(text, key string) string {
	for l := range strings.Lines(text) {
		if k, v, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(k) == key {
			return strings.TrimSpace(v)
		}
	}
	return ""
}
