package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCPUQuota(t *testing.T) {
	t.Parallel()
	const self, mount = "proc/self/cgroup", "sys/fs/cgroup/"
	for name, c := range map[string]struct {
		files map[string]string
		want  float64
	}{
		"no cgroups":      {nil, math.Inf(1)},
		"v2, unlimited":   {map[string]string{self: "0::/a\n", mount + "a/cpu.max": "max 100000\n"}, math.Inf(1)},
		"v2, a container": {map[string]string{self: "0::/\n", mount + "cpu.max": "50000 100000\n"}, 0.5},
		"v2, a stricter ancestor": {map[string]string{self: "0::/a/b\n",
			mount + "a/b/cpu.max": "400000 100000\n", mount + "a/cpu.max": "150000 100000\n"}, 1.5},
		"v1, a container that sees the host's path": {map[string]string{self: "3:cpuset:/x\n2:cpu,cpuacct:/docker/1\n",
			mount + "cpu/cpu.cfs_quota_us": "25000\n", mount + "cpu/cpu.cfs_period_us": "100000\n"}, 0.25},
		"v1, unlimited": {map[string]string{self: "1:cpu:/\n",
			mount + "cpu/cpu.cfs_quota_us": "-1\n", mount + "cpu/cpu.cfs_period_us": "100000\n"}, math.Inf(1)},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := CPUQuota(root); got != c.want {
			t.Errorf("%s: %v cores, want %v", name, got, c.want)
		}
	}
}
