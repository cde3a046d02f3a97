package cpufreq

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake returns a sysfs tree with one policy for each governor.
func fake(t *testing.T, governors ...string) Tree {
	t.Helper()
	tree := Tree{Sys: t.TempDir(), Saved: filepath.Join(t.TempDir(), "saved.json")}
	for i, g := range governors {
		name := filepath.Join("cpufreq", "policy"+string(rune('0'+i)))
		put(t, tree, name, "scaling_governor", g)
		put(t, tree, name, "scaling_available_governors", "performance schedutil powersave")
		put(t, tree, name, "scaling_driver", "acpi-cpufreq")
		put(t, tree, name, "affected_cpus", string(rune('0'+i)))
		put(t, tree, name, "scaling_max_freq", "2000000")
		put(t, tree, name, "cpuinfo_max_freq", "3000000")
	}
	return tree
}

func put(t *testing.T, tree Tree, dir, name, value string) {
	t.Helper()
	if err := os.MkdirAll(tree.cpu(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(tree.cpu(dir, name), []byte(value+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func governors(t *testing.T, tree Tree) string {
	t.Helper()
	s, err := tree.Read()
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range s.Policies {
		all = append(all, p.Governor)
	}
	return strings.Join(all, " ")
}

func TestRead(t *testing.T) {
	tree := fake(t, "schedutil")
	s, err := tree.Read()
	if err != nil {
		t.Fatal(err)
	}
	p := s.Policies[0]
	if p.Name != "policy0" || p.Driver != "acpi-cpufreq" || p.MaxKHz != 2e6 ||
		p.HardwareMaxKHz != 3e6 || len(p.Available) != 3 {
		t.Errorf("read %+v", p)
	}
	if s.Boost != nil {
		t.Errorf("boost = %v without a boost file, want nil", *s.Boost)
	}
	put(t, tree, "cpufreq", "boost", "1")
	if s, _ = tree.Read(); s.Boost == nil || !*s.Boost || !strings.HasPrefix(s.BoostOff, "echo 0 ") ||
		!strings.HasSuffix(s.BoostOff, "cpufreq/boost") {
		t.Errorf("cpufreq/boost 1 is on: %q", s.BoostOff)
	}
	put(t, tree, "intel_pstate", "no_turbo", "1") // takes precedence over cpufreq/boost
	if s, _ = tree.Read(); s.Boost == nil || *s.Boost || !strings.HasPrefix(s.BoostOff, "echo 1 ") ||
		!strings.HasSuffix(s.BoostOff, "intel_pstate/no_turbo") {
		t.Errorf("intel_pstate/no_turbo 1 is off: %q", s.BoostOff)
	}
}

func TestSetAndRestore(t *testing.T) {
	tree := fake(t, "schedutil", "powersave")
	for range 2 { // the second Set must not overwrite the saved governors
		if err := tree.Set("performance"); err != nil {
			t.Fatal(err)
		}
		if g := governors(t, tree); g != "performance performance" {
			t.Fatalf("governors are %s", g)
		}
	}
	if err := tree.Restore(); err != nil {
		t.Fatal(err)
	}
	if g := governors(t, tree); g != "schedutil powersave" {
		t.Errorf("restored to %s", g)
	}
	if err := tree.Restore(); !errors.Is(err, ErrNothingSaved) {
		t.Errorf("a second Restore: %v", err)
	}
}

// takeOffline makes the files of the policies fail with EBUSY, as the kernel does. It replaces the previous set.
func takeOffline(t *testing.T, policies ...string) {
	t.Cleanup(func() { readFile = os.ReadFile })
	readFile = func(name string) ([]byte, error) {
		if slices.Contains(policies, filepath.Base(filepath.Dir(name))) {
			return nil, &fs.PathError{Op: "read", Path: name, Err: syscall.EBUSY}
		}
		return os.ReadFile(name)
	}
}

func TestOfflinePoliciesAreLeftOut(t *testing.T) {
	tree := fake(t, "schedutil", "powersave", "powersave")
	takeOffline(t, "policy1")
	put(t, tree, "cpufreq/policy2", "affected_cpus", "")
	if g := governors(t, tree); g != "schedutil" {
		t.Errorf("governors are %s", g)
	}
}

func TestCPUsChangeBetweenSetAndRestore(t *testing.T) {
	tree := fake(t, "schedutil", "powersave", "powersave")
	for _, offline := range [][]string{{"policy1"}, nil} { // the second Set must save policy1 too
		takeOffline(t, offline...)
		if err := tree.Set("performance"); err != nil {
			t.Fatal(err)
		}
	}
	takeOffline(t, "policy2")
	if err := tree.Restore(); err == nil || !strings.Contains(err.Error(), "offline CPUs (policy2)") {
		t.Errorf("Restore with an offline CPU: %v", err)
	}
	takeOffline(t)
	if g := governors(t, tree); g != "schedutil powersave performance" {
		t.Errorf("after the first Restore, governors are %s", g)
	}
	if err := tree.Restore(); err != nil || governors(t, tree) != "schedutil powersave powersave" {
		t.Errorf("after the second Restore, governors are %s: %v", governors(t, tree), err)
	}
}

func TestNames(t *testing.T) {
	for numbers, want := range map[string]string{"7": "policy7", "10 8 9 0 1 3": "policy0-1,3,8-10", "0 2 4 6 8": "5 policies"} {
		var policies []Policy
		for n := range strings.FieldsSeq(numbers) {
			policies = append(policies, Policy{Name: "policy" + n})
		}
		if got := Names(policies); got != want {
			t.Errorf("%s: %q, want %q", numbers, got, want)
		}
	}
}

func TestSetRefuses(t *testing.T) {
	if err := fake(t).Set("performance"); !errors.Is(err, ErrNone) {
		t.Errorf("no cpufreq: %v", err)
	}
	tree := fake(t, "schedutil")
	err := tree.Set("warp")
	if err == nil || !strings.Contains(err.Error(), "performance, schedutil, powersave") {
		t.Errorf("an unknown governor: %v", err)
	}
	if _, err := os.Stat(tree.Saved); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a rejected Set saved state: %v", err)
	}
}

// A crafted state file must not make Restore write outside the policy directories.
func TestRestoreRejectsInvalidState(t *testing.T) {
	tree := fake(t, "schedutil")
	for _, text := range []string{`{"governors":{"../policy0":"x"}}`, `{"governors":{"policy/../../x":"x"}}`, `not json`} {
		if err := os.WriteFile(tree.Saved, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := tree.Restore(); err == nil || !strings.Contains(err.Error(), "by hand") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestExplain(t *testing.T) {
	err := Explain(&fs.PathError{Op: "open", Path: "scaling_governor", Err: syscall.EACCES}, "governor --set performance")
	if !strings.Contains(err.Error(), "sudo governor --set performance") {
		t.Errorf("no permission: %v", err)
	}
	err = Explain(&fs.PathError{Op: "open", Path: "scaling_governor", Err: syscall.EROFS}, "governor --set performance")
	if !strings.Contains(err.Error(), "on the host") {
		t.Errorf("read-only: %v", err)
	}
}

// TestReal reads the machine's actual sysfs.
func TestReal(t *testing.T) {
	s, err := Tree{Sys: "/sys"}.Read()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range s.Policies {
		if p.Governor == "" || p.Driver == "" {
			t.Errorf("%+v: no governor or no driver", p)
		}
	}
	t.Logf("%d policies", len(s.Policies))
}
