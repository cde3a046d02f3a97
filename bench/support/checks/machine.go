package checks

import (
	"cmp"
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
	busy := newCheck(busyCPU, fmt.Sprintf("<= %.0f %%", maxBusy*100))
	steal := newCheck(stolenCPU, fmt.Sprintf("<= %.0f %%", maxSteal*100))
	if b, st, ok := s.sampleCPU(ctx, window); ok {
		busy = busy.judged(percent(b), b <= maxBusy, "stop other processes (see top -o %CPU), or rely only on interleaved A/B runs")
		steal = steal.judged(percent(st), st <= maxSteal,
			"the host is overcommitted: use dedicated CPUs, or rely only on interleaved A/B runs")
	}
	return []Result{busy, steal, s.pressure("cpu"), s.pressure("memory"), s.pressure("io")}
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
	before, err := readProc(s, procfs.FS.Stat)
	if err != nil || sleep.For(ctx, window) != nil {
		return 0, 0, false
	}
	after, err := readProc(s, procfs.FS.Stat)
	if err != nil {
		return 0, 0, false
	}
	return shares(before.CPUTotal, after.CPUTotal)
}

// readProc calls read on the system's /proc.
func readProc[T any](s system, read func(procfs.FS) (T, error)) (value T, err error) {
	fs, err := procfs.NewFS(s.path("proc"))
	if err != nil {
		return value, err
	}
	return read(fs)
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
	r := newCheck("pressure: "+what, fmt.Sprintf("<= %.0f %% of the last 10 s", maxPressure))
	stalled, ok := s.stalled(what)
	if !ok {
		return r
	}
	return r.judged(fmt.Sprintf("%.1f %%", stalled), stalled <= maxPressure,
		"tasks are already stalling on "+what+": wait until the machine is idle (cat /proc/pressure/"+what+")")
}

// stalled returns the percentage of the last 10 s in which some task stalled. ok is false for a kernel without PSI.
func (s system) stalled(what string) (percentage float64, ok bool) {
	psi, err := readProc(s, func(fs procfs.FS) (procfs.PSIStats, error) { return fs.PSIStatsForResource(what) })
	if err != nil || psi.Some == nil {
		return 0, false
	}
	return psi.Some.Avg10, true
}

// AwaitIdle waits until the pressure of work that has just ended, such as a build, no longer fails a check. It returns
// early if the pressure does not fall, because other work then still runs.
func AwaitIdle(ctx context.Context) {
	// The kernel updates its averages every 2 s. On an idle machine, each update lowers them by 18 %.
	system{root: "/"}.awaitIdle(func() error { return sleep.For(ctx, 2500*time.Millisecond) })
}

func (s system) awaitIdle(pause func() error) {
	// The first update can still raise the pressure, as it covers the end of the work.
	for before, updates := 0.0, 0; ; updates++ {
		now := 0.0
		for _, what := range []string{"cpu", "memory", "io"} {
			stalled, _ := s.stalled(what)
			now = max(now, stalled)
		}
		if now <= maxPressure/2 || (updates > 1 && now >= before) || pause() != nil {
			return
		}
		before = now
	}
}

// cpuQuota checks that no cgroup throttles the process below the CPUs that it may run on.
func (s system) cpuQuota(cpus int) Result {
	quota, current := cgroup.CPUQuota(os.DirFS(s.root)), "none"
	if !math.IsInf(quota, 1) {
		current = humanize.Number(quota) + " cores"
	}
	return newCheck("CPU quota", fmt.Sprintf("none, or >= %d cores", cpus)).judged(current, quota >= float64(cpus),
		"the kernel pauses all threads when the quota is spent, which shows as tail latency: "+
			"remove the CPU limit, or pin the container to cores instead, as with --cpuset-cpus")
}

// fastClocks are the clock sources that can be read without a system call.
var fastClocks = []string{"tsc", "kvm-clock", "hyperv_clocksource_tsc_page", "arch_sys_counter", "riscv_clocksource"}

func (s system) clockSource() Result {
	clock := s.line("sys/devices/system/clocksource/clocksource0/current_clocksource")
	return newCheck("clock source", "read without a system call").judged(clock, clock == unknown || slices.Contains(fastClocks, clock),
		"each clock read costs about a microsecond; dmesg | grep -i clocksource shows why the kernel stopped using the TSC")
}

func (s system) hugePages() Result {
	_, rest, _ := strings.Cut(s.line("sys/kernel/mm/transparent_hugepage/enabled"), "[")
	mode, _, _ := strings.Cut(rest, "]")
	return newCheck("transparent huge pages", "madvise or never").judged(cmp.Or(mode, unknown), mode != "always",
		"kernel memory compaction distorts memory use and tail latency: echo madvise | sudo tee /sys/kernel/mm/transparent_hugepage/enabled")
}

func (s system) swap() Result {
	r := newCheck("swap in use", "0")
	m, err := readProc(s, procfs.FS.Meminfo)
	switch {
	case err != nil || m.SwapTotalBytes == nil || m.SwapFreeBytes == nil:
		return r
	case *m.SwapTotalBytes == 0:
		return r.judged("0 (no swap)", true, "")
	}
	used := int64(*m.SwapTotalBytes - *m.SwapFreeBytes)
	return r.judged(humanize.Bytes(used), used == 0,
		"swapping in during the run distorts latency: free memory, then sudo swapoff -a && sudo swapon -a")
}

// maps checks the limit on memory mappings per process.
func (s system) maps() Result {
	current := s.line("proc/sys/vm/max_map_count")
	n, err := strconv.ParseInt(current, 10, 64)
	return newCheck("vm.max_map_count", fmt.Sprintf(">= %d", minMapCount)).judged(current, err != nil || n >= minMapCount,
		fmt.Sprintf("beyond about %d segments, a broker loads indexes into memory instead of mapping them: sudo sysctl vm.max_map_count=%d",
			n*3/8, minMapCount)) // three quarters of the limit, and two mappings each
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
	return rlimit("limit of open files", unix.RLIMIT_NOFILE, minOpenFiles, func(n int64) string { return fmt.Sprint(n) },
		fmt.Sprintf("each connection and open segment needs a file descriptor: ulimit -n %d, or LimitNOFILE= in the systemd unit", minOpenFiles))
}

func lockedMemory() Result {
	return rlimit("limit of locked memory", unix.RLIMIT_MEMLOCK, minLockedMemory, humanize.Bytes,
		"old kernels count io_uring rings as locked memory: ulimit -l unlimited, or LimitMEMLOCK=infinity in the systemd unit")
}

// rlimit checks the soft limit of a resource.
func rlimit(condition string, resource int, least int64, format func(int64) string, advice string) Result {
	r := newCheck(condition, ">= "+format(least))
	var l unix.Rlimit
	if err := unix.Getrlimit(resource, &l); err != nil {
		return r
	}
	if l.Cur == unix.RLIM_INFINITY {
		return r.judged("unlimited", true, "")
	}
	n := int64(min(l.Cur, 1<<62))
	return r.judged(format(n), n >= least, advice)
}

// clockSynced checks that the system clock is synchronized.
func clockSynced() Result {
	r := newCheck("clock is kept right", "synchronized by NTP or PTP")
	switch synced, known := clockState(); {
	case !known:
		return r
	case synced:
		return r.judged("yes", true, "")
	}
	return r.judged("no", false, "clock skew distorts latencies measured across machines: run chrony or systemd-timesyncd on all of them")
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
