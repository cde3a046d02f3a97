// Package cgroup reads the CPU quota that cgroups v1 and v2 set for this process.
package cgroup

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// CPUQuota returns the lowest CPU quota of this process's cgroup and its ancestors, in cores, or +Inf if there is
// none. A container may see its own cgroup as the root of the mount, so directories that do not exist are skipped.
func CPUQuota(root fs.FS) float64 {
	read := func(elem ...string) string {
		b, _ := fs.ReadFile(root, path.Join(elem...)) // a missing file sets no quota
		return string(b)
	}
	cores := math.Inf(1)
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID, controllers, path
		if len(fields) < 3 || fields[1] != "" && !slices.Contains(strings.Split(fields[1], ","), "cpu") {
			continue
		}
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			if fields[1] == "" { // cgroup v2
				cores = min(cores, parseQuota(read("sys/fs/cgroup", group, "cpu.max")))
			} else {
				dir := path.Join("sys/fs/cgroup/cpu", group)
				cores = min(cores, parseQuota(read(dir, "cpu.cfs_quota_us")+" "+read(dir, "cpu.cfs_period_us")))
			}
			if group == "/" {
				break
			}
		}
	}
	return cores
}

// parseQuota converts "QUOTA PERIOD" to cores. It returns +Inf for anything else, such as a quota of "max" or -1.
func parseQuota(text string) float64 {
	if f := strings.Fields(text); len(f) == 2 {
		quota, _ := strconv.ParseInt(f[0], 10, 64)
		period, _ := strconv.ParseInt(f[1], 10, 64)
		if quota > 0 && period > 0 {
			return float64(quota) / float64(period)
		}
	}
	return math.Inf(1)
}
