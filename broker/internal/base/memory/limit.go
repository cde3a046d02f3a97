package memory

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// Bound is the process's memory limit and its source.
type Bound struct {
	Bytes  int64 // math.MaxInt64: unlimited
	Source string
	Cgroup bool // the source is a cgroup, so the process does not have the machine's memory
}

// Limit returns the smallest of the machine's memory and the limits of the process's cgroups (v1 or v2) and their
// ancestors. root is the root file system. Unreadable files set no limit.
func Limit(root fs.FS) Bound {
	least := Bound{Bytes: math.MaxInt64, Source: "nothing"}
	if bytes := machineMemory(root); bytes > 0 {
		least = Bound{Bytes: bytes, Source: "the machine's memory"}
	}

	take := func(bytes int64, by string) {
		if bytes > 0 && bytes < least.Bytes {
			least = Bound{Bytes: bytes, Source: by, Cgroup: true}
		}
	}
	for _, g := range cgroups(root) {
		for dir := g.dir; ; dir = path.Dir(dir) {
			for _, name := range g.files {
				take(parseLimit(field(root, path.Join(dir, name), "")), "/"+path.Join(dir, name))
			}
			if dir == g.top || dir == "." {
				break
			}
		}
		// In a container, v1 shows the limits of the ancestors only here. v2 does not show them.
		stat := path.Join(g.dir, "memory.stat")
		take(parseLimit(field(root, stat, "hierarchical_memory_limit ")), "hierarchical_memory_limit in /"+stat)
	}
	return least
}

// machineMemory returns MemTotal in bytes.
func machineMemory(root fs.FS) int64 {
	kib, _ := strconv.ParseInt(strings.TrimSuffix(field(root, "proc/meminfo", "MemTotal:"), " kB"), 10, 64)
	return kib << 10
}

// field returns the rest of a file's first line with a prefix, or "".
func field(root fs.FS, name, prefix string) string {
	text, _ := fs.ReadFile(root, name) // empty if unreadable
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}

// cgroup locates memory limits: they are in files of dir and of its ancestors up to top.
type cgroup struct {
	dir, top string
	files    []string
}

// cgroups returns the process's v2 cgroup and its v1 memory cgroup, whichever are mounted.
func cgroups(root fs.FS) []cgroup {
	member, _ := fs.ReadFile(root, "proc/self/cgroup")
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	var out []cgroup
	for line := range strings.Lines(string(member)) { // 4:memory:/docker/1f2e   0::/system.slice/x.service
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 {
			continue
		}
		kind, option, files := "cgroup2", "", []string{"memory.max", "memory.high"}
		if f[1] != "" {
			if !contains(f[1], "memory") {
				continue
			}
			kind, option, files = "cgroup", "memory", []string{"memory.limit_in_bytes"}
		}
		if from, top, ok := findMount(string(mounts), kind, option); ok {
			out = append(out, cgroup{cgroupDir(from, top, f[2]), top, files})
		}
	}
	return out
}

// findMount returns the root and the mount point of a file system in /proc/self/mountinfo; see proc_pid_mountinfo(5).
//
//	36 32 0:33 / /sys/fs/cgroup/memory rw,relatime shared:1 - cgroup cgroup rw,memory
func findMount(mounts, kind, option string) (from, top string, ok bool) {
	for line := range strings.Lines(mounts) {
		left, right, _ := strings.Cut(line, " - ")
		l, r := strings.Fields(left), strings.Fields(right)
		if len(l) >= 5 && len(r) >= 3 && r[0] == kind && (option == "" || contains(r[2], option)) {
			return l[3], strings.TrimPrefix(l[4], "/"), true
		}
	}
	return "", "", false
}

func contains(list, word string) bool {
	for w := range strings.SplitSeq(list, ",") {
		if w == word {
			return true
		}
	}
	return false
}

// cgroupDir returns the directory of the cgroup name, given that the hierarchy's subtree from is mounted at top. In a
// container, name may be a host path that is not visible; the cgroup's directory is then top.
func cgroupDir(from, top, name string) string {
	rest := name
	if from != "/" {
		var ok bool
		if rest, ok = strings.CutPrefix(name, from); !ok {
			return top
		}
	}
	if dir := path.Join(top, rest); dir == top || strings.HasPrefix(dir, top+"/") {
		return dir
	}
	return top // a path such as "/..", outside the cgroup namespace
}

// parseLimit returns 0 if the text is empty or means unlimited: "max" in v2, a number near 2^63 in v1.
func parseLimit(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n > 1<<60 {
		return 0
	}
	return n
}

// String formats the limit with its source.
func (b Bound) String() string {
	if b.Bytes == math.MaxInt64 {
		return "none"
	}
	return fmt.Sprintf("%d MiB (%s)", b.Bytes>>20, b.Source)
}
