package checks

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/cgroup"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/sleep"
)

// Thresholds. They limit noise; they do not require any particular speed.
const (
	maxBusy         = 0.10 // fraction of CPU time used by other processes
	maxSteal        = 0.02 // fraction of CPU time taken by the hypervisor
	maxPressure     = 10.0 // percentage of the last 10 s in which some task stalled
	minOpenFiles    = 65536
	minMapCount     = 262144 // the engine maps both indexes of a sealed segment
	minLockedMemory = 8 << 20
)

// load samples background CPU use and pressure. The caller must be idle meanwhile.
func (s system) load(ctx context.Context, window time.Duration) []Result {
	busy := Result{Condition: busyCPU, Required: fmt.Sprintf("<= %.0f %%", maxBusy*100), Current: unknown,
		Severity: Warning, Passed: true}
	steal := Result{Condition: stolenCPU, Required: fmt.Sprintf("<= %.0f %%", maxSteal*100),
		Current: unknown, Severity: Warning, Passed: true}
	if b, st, ok := s.sampleCPU(ctx, window); ok {
		busy.Current, busy.Passed = percent(b), b <= maxBusy
		steal.Current, steal.Passed = percent(st), st <= maxSteal
		if !busy.Passed {
			busy.Do = "stop other processes (see top -o %CPU), or rely only on interleaved A/B runs"
		}
		if !steal.Passed {
			steal.Do = "the host is overcommitted: use dedicated CPUs, or rely only on interleaved A/B runs"
		}
	}
	all := []Result{busy, steal}
	for _, what := range []string{"cpu", "memory", "io"} {
		all = append(all, s.pressure(what))
	}
	return all
}

const (
	busyCPU   = "CPU used by others"
	stolenCPU = "CPU stolen by the host"
)

// Contention describes the failed checks that show other work on the machine.
func Contention(all []Result) (signs []string) {
	for _, r := range all {
		if !r.Passed && (r.Condition == busyCPU || r.Condition == stolenCPU || strings.Contains(r.Condition, "pressure")) {
			signs = append(signs, r.Condition+" "+r.Current)
		}
	}
	return signs
}

// sampleCPU returns the fractions of CPU time that were busy and stolen during the window.
func (s system) sampleCPU(ctx context.Context, window time.Duration) (busy, steal float64, ok bool) {
	before, err := s.cpuTimes()
	if err != nil {
		return 0, 0, false
	}
	if sleep.For(ctx, window) != nil {
		return 0, 0, false
	}
	after, err := s.cpuTimes()
	if err != nil {
		return 0, 0, false
	}
	return shares(before, after)
}

func (s system) cpuTimes() (procfs.CPUStat, error) {
	fs, err := procfs.NewFS(s.path("proc"))
	if err != nil {
		return procfs.CPUStat{}, err
	}
	st, err := fs.Stat()
	return st.CPUTotal, err
}

func shares(a, b procfs.CPUStat) (busy, steal float64, ok bool) {
	used := func(c procfs.CPUStat) float64 { return c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ }
	busy, steal = used(b)-used(a), b.Steal-a.Steal
	all := busy + steal + b.Idle - a.Idle + b.Iowait - a.Iowait
	if all <= 0 {
		return 0, 0, false
	}
	return busy / all, steal / all, true
}

// pressure checks the kernel's pressure stall information (Documentation/accounting/psi.rst).
func (s system) pressure(what string) Result {
	r := Result{Condition: "pressure: " + what, Required: fmt.Sprintf("<= %.0f %% of the last 10 s", maxPressure),
		Current: unknown, Severity: Warning, Passed: true}
	fs, err := procfs.NewFS(s.path("proc"))
	if err != nil {
		return r
	}
	psi, err := fs.PSIStatsForResource(what)
	if err != nil || psi.Some == nil {
		return r // a kernel without PSI
	}
	r.Current, r.Passed = fmt.Sprintf("%.1f %%", psi.Some.Avg10), psi.Some.Avg10 <= maxPressure
	if !r.Passed {
		r.Do = "tasks are already stalling on " + what + ": wait until the machine is idle (cat /proc/pressure/" + what + ")"
	}
	return r
}

// cpuQuota checks that no cgroup throttles the process below the CPUs that it may run on.
func (s system) cpuQuota(cpus int) Result {
	r := Result{Condition: "CPU quota", Required: fmt.Sprintf("none, or >= %d cores", cpus), Current: "none", Severity: Warning}
	quota := cgroup.CPUQuota(os.DirFS(s.root))
	if !math.IsInf(quota, 1) {
		r.Current = humanize.Number(quota) + " cores"
	}
	r.Passed = quota >= float64(cpus)
	if !r.Passed {
		r.Do = "the kernel pauses all threads when the quota is spent, which shows as tail latency: " +
			"remove the CPU limit, or pin the container to cores instead, as with --cpuset-cpus"
	}
	return r
}

// fastClocks are the clock sources that can be read without a system call.
var fastClocks = []string{"tsc", "kvm-clock", "hyperv_clocksource_tsc_page", "arch_sys_counter", "riscv_clocksource"}

func (s system) clockSource() Result {
	r := Result{Condition: "clock source", Required: "read without a system call",
		Current: s.line("sys/devices/system/clocksource/clocksource0/current_clocksource"), Severity: Warning}
	if r.Passed = r.Current == unknown || slices.Contains(fastClocks, r.Current); !r.Passed {
		r.Do = "each clock read costs about a microsecond; dmesg | grep -i clocksource shows why the kernel stopped using the TSC"
	}
	return r
}

func (s system) hugePages() Result {
	r := Result{Condition: "transparent huge pages", Required: "madvise or never", Current: unknown, Severity: Warning, Passed: true}
	text := s.line("sys/kernel/mm/transparent_hugepage/enabled")
	if _, rest, ok := strings.Cut(text, "["); ok {
		r.Current, _, _ = strings.Cut(rest, "]")
	}
	if r.Passed = r.Current != "always"; !r.Passed {
		r.Do = "kernel memory compaction distorts memory use and tail latency: echo madvise | sudo tee /sys/kernel/mm/transparent_hugepage/enabled"
	}
	return r
}

func (s system) swap() Result {
	r := Result{Condition: "swap in use", Required: "0", Current: unknown, Severity: Warning, Passed: true}
	fs, err := procfs.NewFS(s.path("proc"))
	if err != nil {
		return r
	}
	m, err := fs.Meminfo()
	if err != nil || m.SwapTotalBytes == nil || m.SwapFreeBytes == nil {
		return r
	}
	used := int64(*m.SwapTotalBytes - *m.SwapFreeBytes)
	r.Current, r.Passed = humanize.Bytes(used), used == 0
	if used == 0 && *m.SwapTotalBytes == 0 {
		r.Current = "0 (no swap)"
	}
	if !r.Passed {
		r.Do = "swapping in during the run distorts latency: free memory, then sudo swapoff -a && sudo swapon -a"
	}
	return r
}

// maps checks the limit on memory mappings per process.
func (s system) maps() Result {
	r := Result{Condition: "vm.max_map_count", Required: fmt.Sprintf(">= %d", minMapCount),
		Current: s.line("proc/sys/vm/max_map_count"), Severity: Warning, Passed: true}
	if n, err := strconv.ParseInt(r.Current, 10, 64); err == nil && n < minMapCount {
		r.Passed, r.Do = false, fmt.Sprintf("beyond about %d segments, a broker loads indexes into memory instead of mapping them: sudo sysctl vm.max_map_count=%d",
			n*3/8, minMapCount) // three quarters of the limit, and two mappings each
	}
	return r
}

// uring checks that an io_uring can be created.
func uring() Result {
	r := Result{Condition: "io_uring", Required: "allowed", Current: "allowed", Severity: Warning, Passed: true}
	fd, err := newRing()
	if err == nil {
		err = unix.Close(fd)
	}
	switch {
	case err == nil:
		return r
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		r.Do = "blocked by seccomp or kernel.io_uring_disabled: use deploy/seccomp.json, or sudo sysctl kernel.io_uring_disabled=0; the broker also works without io_uring"
	case errors.Is(err, unix.ENOSYS):
		r.Do = "the kernel does not support io_uring; the broker also works without it"
	default:
		r.Do = "the broker also works without io_uring"
	}
	r.Current, r.Passed = err.Error(), false
	return r
}

func openFiles() Result {
	r := Result{Condition: "limit of open files", Required: fmt.Sprintf(">= %d", minOpenFiles), Current: unknown,
		Severity: Warning, Passed: true}
	n, ok := limit(unix.RLIMIT_NOFILE)
	if !ok {
		return r
	}
	r.Current, r.Passed = formatLimit(n), n >= minOpenFiles
	if !r.Passed {
		r.Do = fmt.Sprintf("each connection and open segment needs a file descriptor: ulimit -n %d, or LimitNOFILE= in the systemd unit", minOpenFiles)
	}
	return r
}

func lockedMemory() Result {
	r := Result{Condition: "limit of locked memory", Required: ">= " + humanize.Bytes(minLockedMemory), Current: unknown,
		Severity: Warning, Passed: true}
	n, ok := limit(unix.RLIMIT_MEMLOCK)
	if !ok {
		return r
	}
	r.Current = humanize.Bytes(int64(min(n, 1<<62)))
	if n == unix.RLIM_INFINITY {
		r.Current = "unlimited"
	}
	if r.Passed = n >= minLockedMemory; !r.Passed {
		r.Do = "old kernels count io_uring rings as locked memory: ulimit -l unlimited, or LimitMEMLOCK=infinity in the systemd unit"
	}
	return r
}

// clockSynced checks that the system clock is synchronized.
func clockSynced() Result {
	r := Result{Condition: "clock is kept right", Required: "synchronized by NTP or PTP", Current: "yes", Severity: Warning, Passed: true}
	synced, known := clockState()
	if !known {
		r.Current = unknown
		return r
	}
	if r.Passed = synced; !r.Passed {
		r.Current = "no"
		r.Do = "clock skew distorts latencies measured across machines: run chrony or systemd-timesyncd on all of them"
	}
	return r
}

func limit(which int) (uint64, bool) {
	var l unix.Rlimit
	if err := unix.Getrlimit(which, &l); err != nil {
		return 0, false
	}
	return l.Cur, true
}

// line returns the first line of a file, or "unknown".
func (s system) line(name string) string {
	b, err := os.ReadFile(s.path(name))
	if err != nil {
		return unknown
	}
	first, _, _ := strings.Cut(string(b), "\n")
	return strings.TrimSpace(first)
}

func percent(f float64) string { return fmt.Sprintf("%.1f %%", f*100) }

func formatLimit(n uint64) string {
	if n == unix.RLIM_INFINITY {
		return "unlimited"
	}
	return strconv.FormatUint(n, 10)
}
