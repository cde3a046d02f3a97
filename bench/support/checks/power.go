package checks

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/bench/support/cpufreq"
)

// Power checks the power management of the machine whose sysfs is at sys: the CPUs' governors, clock limits, turbo and
// idle states, and the power source. A machine without idle states or a battery has no result for them.
func Power(sys string) []Result {
	return slices.Concat(frequency(cpufreq.Tree{Sys: sys}.Read()), pstateLimit(sys), idleStates(sys), powerSource(sys))
}

// frequency evaluates the result of cpufreq.Tree.Read. Policies with the same governor and driver share a result.
func frequency(s cpufreq.State, err error) []Result {
	r := newCheck("CPU governor", "performance")
	switch {
	case err != nil:
		return []Result{r.fatal().judged(err.Error(), false,
			"cannot determine the CPU frequency policy: make /sys/devices/system/cpu/cpufreq readable")}
	case len(s.Policies) == 0:
		return []Result{r.judged("no cpufreq (virtual machine or firmware-controlled)", true, "")}
	}
	var all []Result
	for rest := slices.Clone(s.Policies); len(rest) > 0; {
		first := rest[0]
		differs := func(p cpufreq.Policy) bool { return p.Governor != first.Governor || p.Driver != first.Driver }
		all = append(all, governorOf(slices.DeleteFunc(slices.Clone(rest), differs)))
		rest = slices.DeleteFunc(rest, func(p cpufreq.Policy) bool { return !differs(p) })
	}
	all = append(all, clockLimit(s.Policies)...)
	if s.Boost != nil {
		b := Result{Condition: "turbo", Required: "off, for comparable runs", Current: "off", Severity: Warning, Passed: !*s.Boost}
		if *s.Boost {
			b.Current = "on"
			b.Do = "the CPU frequency varies with temperature: " + s.BoostOff
		}
		all = append(all, b)
	}
	return all
}

// governorOf checks policies that have the same governor and driver.
func governorOf(same []cpufreq.Policy) Result {
	p := same[0]
	r := Result{Condition: "CPU governor, " + cpufreq.Names(same), Required: "performance", Current: p.Governor, Severity: Warning,
		Passed: p.Governor == "performance"}
	if p.Driver != "" {
		r.Current += " (" + p.Driver + ")"
	}
	if !r.Passed {
		r.Do = "sudo " + governorProgram() + " --set performance, and --restore afterwards"
		// With the pstate drivers, "powersave" scales with load. With all others it pins the lowest frequency.
		if p.Governor == "powersave" && !strings.HasPrefix(p.Driver, "intel_pstate") && !strings.HasPrefix(p.Driver, "amd-pstate-epp") {
			r.Severity = Stop
			r.Do = "the CPUs are pinned to their lowest frequency: " + r.Do
		}
	}
	return r
}

// governorProgram returns the path of the governor command. A checkout, an archive and a package all have it beside
// the running program, but not in sudo's PATH.
func governorProgram() string {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "governor")); err == nil {
			return path
		}
	}
	return "bin/governor"
}

// clockLimit returns one result for all policies that are capped below their hardware's maximum, if there are any.
func clockLimit(policies []cpufreq.Policy) []Result {
	var capped []cpufreq.Policy
	var limits, maxima []int64
	for _, p := range policies {
		if p.MaxKHz > 0 && p.MaxKHz < p.HardwareMaxKHz {
			capped, limits, maxima = append(capped, p), append(limits, p.MaxKHz), append(maxima, p.HardwareMaxKHz)
		}
	}
	if len(capped) == 0 {
		return nil
	}
	return []Result{{Condition: "CPU clock limit, " + cpufreq.Names(capped), Required: megahertz(maxima),
		Current: megahertz(limits), Severity: Warning,
		Do: "lift the limit, unless the firmware sets it for power or heat: " +
			"for p in /sys/devices/system/cpu/cpufreq/policy*; do sudo tee $p/scaling_max_freq <$p/cpuinfo_max_freq; done"}}
}

// pstateLimit reports intel_pstate's own clock limit, which scaling_max_freq does not show.
func pstateLimit(sys string) []Result {
	const file = "devices/system/cpu/intel_pstate/max_perf_pct"
	limit := system{root: sys}.line(file)
	if limit == unknown || limit == "100" {
		return nil
	}
	return []Result{{Condition: "CPU clock limit", Required: "100 %", Current: limit + " %", Severity: Warning,
		Do: "lift the limit: echo 100 | sudo tee " + filepath.Join(sys, file)}}
}

// megahertz formats the range of some frequencies.
func megahertz(kHz []int64) string {
	lo, hi := slices.Min(kHz)/1000, slices.Max(kHz)/1000
	if lo == hi {
		return fmt.Sprintf("%d MHz", lo)
	}
	return fmt.Sprintf("%d to %d MHz", lo, hi)
}

// maxWakeUp is the longest exit latency of an idle state that passes, in µs. It admits C1 and C1E.
const maxWakeUp = 20

// idleStates checks that no CPU can enter an idle state that is slow to leave. A request wakes several threads in turn,
// and each of them may pay that latency.
func idleStates(sys string) []Result {
	cpus := filepath.Join(sys, "devices/system/cpu/cpu[0-9]*/cpuidle")
	states, _ := filepath.Glob(filepath.Join(cpus, "state[0-9]")) // a bad pattern matches nothing
	if len(states) == 0 {
		return nil
	}

	// A program such as tuned rules out deep states without disabling them. Only root can read its limit.
	limit := int64(1 << 31)
	if b, _ := os.ReadFile(filepath.Join(sys, "../dev/cpu_dma_latency")); len(b) == 4 {
		limit = int64(binary.NativeEndian.Uint32(b))
	}

	r := Result{Condition: "CPU idle states", Required: fmt.Sprintf("wake in <= %d µs", maxWakeUp), Current: "none enabled", Severity: Warning}
	slowest, deep := int64(-1), map[string]bool{}
	for _, dir := range states {
		state := system{root: dir}
		latency, err := strconv.ParseInt(state.line("latency"), 10, 64)
		if err != nil || latency > limit || state.line("disable") == "1" || state.line("../../online") == "0" {
			continue
		}
		if latency > slowest {
			slowest, r.Current = latency, fmt.Sprintf("%d µs (%s)", latency, state.line("name"))
		}
		if latency > maxWakeUp {
			deep[strings.TrimPrefix(filepath.Base(dir), "state")] = true
		}
	}
	return []Result{r.judged(r.Current, len(deep) == 0, fmt.Sprintf("deep idle states add latency under light load; "+
		"unless tuned already limits them, disable them until the next boot: echo 1 | sudo tee %s/state[%s]/disable",
		cpus, strings.Join(slices.Sorted(maps.Keys(deep)), "")))}
}

// powerSource checks that a machine with a battery is plugged in.
func powerSource(sys string) []Result {
	supplies, _ := filepath.Glob(filepath.Join(sys, "class/power_supply/*")) // a bad pattern matches nothing
	var battery, discharging, plugged bool
	for _, dir := range supplies {
		switch supply := (system{root: dir}); {
		case supply.line("scope") == "Device": // It powers a peripheral, such as a mouse.
		case supply.line("type") == "Battery":
			battery, discharging = true, discharging || supply.line("status") == "Discharging"
		case supply.line("online") == "1":
			plugged = true
		}
	}
	if !battery {
		return nil
	}
	r := Result{Condition: "power source", Required: "AC", Current: "AC", Severity: Warning, Passed: plugged || !discharging}
	if !r.Passed {
		r.Current, r.Do = "battery", "on battery, the firmware limits the power of the CPU and the disk: plug the machine in"
	}
	return []Result{r}
}
