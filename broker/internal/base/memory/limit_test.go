package memory

import (
	"math"
	"strings"
	"testing"
	"testing/fstest"
)

func TestLimit(t *testing.T) {
	const meminfo = "MemTotal:       16777216 kB\nMemFree:         1000 kB\n"
	const v1 = "32 23 0:29 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n35 32 0:32 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
		by    string
	}{
		"nothing can be read": {nil, math.MaxInt64, "nothing"},
		"the machine":         {map[string]string{"proc/meminfo": meminfo}, 16 << 30, "the machine's memory"},
		"version 2, a container": {map[string]string{
			"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n",
			"proc/self/mountinfo":      "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/memory.max": "536870912\n",
		}, 512 << 20, "/sys/fs/cgroup/memory.max"},
		"version 2, limit on an ancestor": {map[string]string{
			"proc/self/cgroup": "0::/kubepods/pod1/c\n", "proc/self/mountinfo": "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/kubepods/pod1/c/memory.max": "max\n",
			"sys/fs/cgroup/kubepods/pod1/memory.max":   "1073741824\n", "sys/fs/cgroup/kubepods/memory.max": "8589934592\n",
		}, 1 << 30, "/sys/fs/cgroup/kubepods/pod1/memory.max"},
		"version 2, memory.high below memory.max": {map[string]string{
			"proc/self/cgroup": "0::/a\n", "proc/self/mountinfo": "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/a/memory.max": "2000000000", "sys/fs/cgroup/a/memory.high": "1000000000",
		}, 1e9, "/sys/fs/cgroup/a/memory.high"},
		"version 1, nested": {map[string]string{
			"proc/self/cgroup":                               "4:memory:/a/b\n1:cpu:/\n0::/\n",
			"proc/self/mountinfo":                            v1 + "36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/a/b/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/a/memory.limit_in_bytes":   "268435456\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes":     "9223372036854771712\n",
		}, 256 << 20, "/sys/fs/cgroup/memory/a/memory.limit_in_bytes"},
		"version 1, a container with a host path": {map[string]string{
			"proc/self/cgroup": "4:memory:/docker/1f2e\n",
			"proc/self/mountinfo": v1 +
				"36 32 0:33 /docker/1f2e /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "134217728\n",
		}, 128 << 20, "/sys/fs/cgroup/memory/memory.limit_in_bytes"},
		"version 1, a container whose parent has the limit": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/ecs/task/c\n",
			"proc/self/mountinfo":                        v1 + "36 32 0:33 /ecs/task/c /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat":           "rss 4096\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 1\n",
		}, 256 << 20, "hierarchical_memory_limit in /sys/fs/cgroup/memory/memory.stat"},
		"a name outside of the namespace": {map[string]string{
			"proc/self/cgroup": "0::/../../other\n", "proc/self/mountinfo": "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/memory.max": "1000000\n", "other/memory.max": "1\n",
		}, 1e6, "/sys/fs/cgroup/memory.max"},
		"junk": {map[string]string{"proc/meminfo": "MemTotal:", "proc/self/cgroup": "0\n::\n:::\n\n",
			"proc/self/mountinfo": "- cgroup2\n - a b c\n"}, math.MaxInt64, "nothing"},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Limit(root); got != (Bound{c.want, c.by, strings.Contains(c.by, "cgroup")}) {
			t.Errorf("%s: %+v, want %d by %s", name, got, c.want, c.by)
		}
	}
}

// The budgets never exceed the limit in total, and none exceeds its wanted size.
func TestDivide(t *testing.T) {
	w := Sizes{Requests: 512 << 20, Decompression: 32 << 20, Cache: 64 << 20, LargeCache: 64 << 20, ColdReads: 32 << 20,
		Cleaner: 128 << 20}
	for _, limit := range []int64{1 << 20, 64 << 20, 256 << 20, 1 << 30, 16 << 30} {
		p := Divide(limit, w)
		if p.Requests+p.Cache+p.LargeCache+p.ColdReads+p.Heap > limit || p.Decompression+p.Cleaner > p.Heap {
			t.Errorf("%d MiB are divided into %+v", limit>>20, p)
		}
		if p.Requests > w.Requests || p.Decompression > w.Decompression || p.Cache > w.Cache || p.Cleaner > w.Cleaner || p.Requests <= 0 {
			t.Errorf("%d MiB: %+v is more than was asked for", limit>>20, p)
		}
	}
	if p := Divide(1<<30, w); p.Sizes != w {
		t.Errorf("1 GiB is enough for the defaults, and gives %+v", p)
	}
	if p := Divide(math.MaxInt64, w); p.Sizes != w || p.Heap != math.MaxInt64 {
		t.Errorf("without a limit: %+v", p)
	}
}
