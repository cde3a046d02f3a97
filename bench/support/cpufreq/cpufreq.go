// Package cpufreq reads, sets and restores the kernel's CPU frequency governors.
//
// It changes only the governor, never turbo, frequency limits or idle states. A machine without cpufreq, such as most
// virtual machines, has no policies; that is not an error. A policy whose CPUs are all offline is left out. Package
// checks evaluates the state.
//
//	t := cpufreq.Tree{Sys: "/sys", Saved: cpufreq.DefaultSaved}
//	s, err := t.Read()           // policies, boost
//	err = t.Set("performance")   // saves the previous governors in t.Saved
//	err = t.Restore()            // restores them and removes t.Saved
//
// The kernel documents the files in Documentation/admin-guide/pm/cpufreq.rst and intel_pstate.rst. Under
// devices/system/cpu they are:
//
//	cpufreq/policy*/         scaling_{driver,governor,available_governors,max_freq}, affected_cpus, cpuinfo_max_freq,
//	                         and with some drivers scaling_available_frequencies or base_frequency
//	cpufreq/boost            1 on, 0 off
//	intel_pstate/no_turbo    1 off, 0 on; intel_pstate has no boost file
package cpufreq

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// DefaultSaved is the default file in which Set saves the previous governors. Like the governors, /run is reset at
// boot.
const DefaultSaved = "/run/streambus-governor.json"

// ErrNone is returned by Set if the kernel does not control the CPU frequency.
var ErrNone = errors.New("this machine has no cpufreq: its host or firmware controls the CPU frequency")

// ErrNothingSaved is returned by Restore without a preceding Set.
var ErrNothingSaved = errors.New("no saved governors to restore")

// Tree is a sysfs root and the file in which Set saves the previous governors.
type Tree struct {
	Sys   string // usually /sys
	Saved string // usually DefaultSaved
}

// Policy is a set of CPUs that share a clock.
type Policy struct {
	Name           string // such as policy0
	Driver         string
	Governor       string
	Available      []string
	MaxKHz         int64 // the governor's upper limit; 0 if unknown
	HardwareMaxKHz int64 // the limit on a machine that nobody has capped; 0 if unknown
}

// State is the result of Read.
type State struct {
	Policies []Policy // empty without cpufreq
	Boost    *bool    // whether turbo is on; nil if unknown
	BoostOff string   // the command that disables turbo
}

// saved is the format of the file Tree.Saved.
type saved struct {
	Governors map[string]string `json:"governors"` // policy -> governor before the first Set
}

func (t Tree) cpu(parts ...string) string {
	return filepath.Join(append([]string{t.Sys, "devices", "system", "cpu"}, parts...)...)
}

// Read returns the policies that have an online CPU. It fails only if one of them cannot be read.
func (t Tree) Read() (State, error) {
	var s State
	dirs, err := filepath.Glob(t.cpu("cpufreq", "policy[0-9]*"))
	if err != nil {
		return s, err
	}
	slices.SortFunc(dirs, func(a, b string) int { return policyNumber(a) - policyNumber(b) })
	for _, dir := range slices.DeleteFunc(dirs, offline) {
		p := Policy{Name: filepath.Base(dir), Driver: line(dir, "scaling_driver"),
			Available: strings.Fields(line(dir, "scaling_available_governors")),
			MaxKHz:    kHz(dir, "scaling_max_freq"), HardwareMaxKHz: t.uncappedKHz(dir)}
		b, err := readFile(filepath.Join(dir, "scaling_governor"))
		if err != nil {
			return s, fmt.Errorf("read governor of %s: %w", p.Name, err)
		}
		p.Governor = strings.TrimSpace(string(b))
		s.Policies = append(s.Policies, p)
	}
	for _, turbo := range []struct{ dir, file, off string }{{"intel_pstate", "no_turbo", "1"}, {"cpufreq", "boost", "0"}} {
		if value := line(t.cpu(turbo.dir), turbo.file); value != "" {
			s.Boost, s.BoostOff = new(value != turbo.off), "echo "+turbo.off+" | sudo tee "+t.cpu(turbo.dir, turbo.file)
			break
		}
	}
	return s, nil
}

// uncappedKHz returns the clock that a policy must be able to reach. It leaves out turbo where the driver tells it apart,
// because cpuinfo_max_freq may be a turbo clock that scaling_max_freq never shows.
func (t Tree) uncappedKHz(dir string) int64 {
	var steps []int64
	for step := range strings.FieldsSeq(line(dir, "scaling_available_frequencies")) {
		n, _ := strconv.ParseInt(step, 10, 64) // 0 if it is no number
		steps = append(steps, n)
	}
	base := kHz(dir, "base_frequency")
	switch {
	case len(steps) > 0:
		// acpi-cpufreq has a table of clocks. On Intel CPUs, a last step of 1 MHz stands for turbo.
		highest := slices.Max(steps)
		if slices.Contains(steps, highest-1000) {
			return highest - 1000
		}
		return highest
	case base > 0 || line(t.cpu("intel_pstate"), "no_turbo") == "1":
		// Before Linux 6.10, intel_pstate keeps the turbo clock in cpuinfo_max_freq while turbo is off.
		return base
	}
	return kHz(dir, "cpuinfo_max_freq")
}

// readFile reads a sysfs file. Tests replace it, because no ordinary file fails with EBUSY.
var readFile = os.ReadFile

// offline reports whether all CPUs of a policy are offline, as after SMT is switched off. The kernel keeps the policy's
// directory. It answers EBUSY for the files there or, in older versions, lists no CPUs.
func offline(dir string) bool {
	cpus, err := readFile(filepath.Join(dir, "affected_cpus"))
	return errors.Is(err, syscall.EBUSY) || err == nil && strings.TrimSpace(string(cpus)) == ""
}

// Set sets the governor of every policy. It first saves the current governors in t.Saved, so Restore also works after a
// partial failure.
func (t Tree) Set(governor string) error {
	s, err := t.Read()
	if err != nil {
		return err
	}
	if len(s.Policies) == 0 {
		return ErrNone
	}
	before := saved{Governors: map[string]string{}}
	for _, p := range s.Policies {
		if !slices.Contains(p.Available, governor) {
			return fmt.Errorf("%s (%s) has no governor %q; available: %s", p.Name, p.Driver, governor, strings.Join(p.Available, ", "))
		}
		before.Governors[p.Name] = p.Governor
	}
	if err := t.checkWritable(s.Policies[0].Name); err != nil {
		return err // nothing changed, so there is nothing to save
	}
	if err := t.remember(before); err != nil {
		return err
	}
	for _, p := range s.Policies {
		if err := t.write(p.Name, governor); err != nil {
			return fmt.Errorf("%w; `--restore` undoes the partial change", err)
		}
	}
	return nil
}

// checkWritable checks for permission to set the governor, without setting it.
func (t Tree) checkWritable(policy string) error {
	f, err := os.OpenFile(t.file(policy), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// remember adds governors to t.Saved. Those that an earlier Set saved are the original ones, and stay.
func (t Tree) remember(now saved) error {
	earlier, err := t.load()
	if err != nil && !errors.Is(err, ErrNothingSaved) {
		return err
	}
	maps.Copy(now.Governors, earlier.Governors)
	return t.save(now)
}

// save replaces t.Saved atomically.
func (t Tree) save(s saved) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(t.Saved), filepath.Base(t.Saved))
	if err != nil {
		return fmt.Errorf("save current governors: %w", err)
	}
	_, err = f.Write(append(b, '\n'))
	if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
		err = os.Rename(f.Name(), t.Saved)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("save current governors: %w", err), os.Remove(f.Name()))
	}
	return nil
}

// load reads and validates t.Saved.
func (t Tree) load() (s saved, err error) {
	b, err := os.ReadFile(t.Saved)
	if errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("%w (%s does not exist)", ErrNothingSaved, t.Saved)
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(b, &s); err != nil {
		return s, fmt.Errorf("cannot parse %s: %w; set the governors by hand and remove the file", t.Saved, err)
	}
	for policy := range s.Governors {
		if policy != filepath.Base(policy) || !strings.HasPrefix(policy, "policy") {
			return s, fmt.Errorf("%s contains the invalid policy %q; set the governors by hand and remove the file", t.Saved, policy)
		}
	}
	return s, nil
}

// Restore restores the governors that Set saved, and then removes t.Saved. The kernel does not let it change a policy
// that has gone offline since. Restore then restores the others, keeps that policy in t.Saved, and returns an error.
func (t Tree) Restore() error {
	s, err := t.load()
	if err != nil {
		return err
	}
	var left []Policy
	for policy, governor := range s.Governors {
		if offline(t.cpu("cpufreq", policy)) {
			left = append(left, Policy{Name: policy})
			continue
		}
		if err := t.write(policy, governor); err != nil {
			return err
		}
		delete(s.Governors, policy)
	}
	if len(left) == 0 {
		return os.Remove(t.Saved)
	}
	if err := t.save(s); err != nil {
		return err
	}
	return fmt.Errorf("restored all governors except those of offline CPUs (%s); run --restore again when they are online", Names(left))
}

// Names describes a set of policies in a few characters: "policy0-3,8", or "96 policies" if that list would be long.
func Names(policies []Policy) string {
	if len(policies) == 1 {
		return policies[0].Name
	}
	var numbers []int
	for _, p := range policies {
		numbers = append(numbers, policyNumber(p.Name))
	}
	slices.Sort(numbers)
	var ranges []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		text := strconv.Itoa(numbers[0])
		if n > 1 {
			text += "-" + strconv.Itoa(numbers[n-1])
		}
		ranges, numbers = append(ranges, text), numbers[n:]
	}
	const maxRanges = 4
	if len(ranges) > maxRanges {
		return fmt.Sprintf("%d policies", len(policies))
	}
	return "policy" + strings.Join(ranges, ",")
}

func (t Tree) file(policy string) string { return t.cpu("cpufreq", policy, "scaling_governor") }

func (t Tree) write(policy, governor string) error {
	f, err := os.OpenFile(t.file(policy), os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(governor)
	return errors.Join(err, f.Close())
}

// Explain adds advice to an error of Set or Restore. command is the command line that failed.
func Explain(err error, command string) error {
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; /sys is read-only here, as in most containers: run `%s` on the host", err, command)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; this requires root: sudo %s", err, command)
	}
	return err
}

// line returns the content of a one-line sysfs file, or "".
func line(dir, name string) string {
	b, _ := readFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b))
}

func kHz(dir, name string) int64 {
	n, _ := strconv.ParseInt(line(dir, name), 10, 64) // 0 if unknown
	return n
}

// policyNumber returns 12 for policy12, and 0 for any other form of name.
func policyNumber(dir string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(filepath.Base(dir), "policy"))
	return n
}
