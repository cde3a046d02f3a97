package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/bench/support/checks"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// sys returns a sysfs root with one policy, or with none if governor is empty.
func sys(t *testing.T, governor, driver string) string {
	t.Helper()
	root := t.TempDir()
	if governor == "" {
		return root
	}
	addPolicy(t, root, 0, governor, driver)
	return root
}

// addPolicy adds a policy that is capped at 2 GHz if it is not the first.
func addPolicy(t *testing.T, root string, n int, governor, driver string) {
	t.Helper()
	dir := filepath.Join(root, fmt.Sprint("devices/system/cpu/cpufreq/policy", n))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{"scaling_governor": governor, "scaling_driver": driver,
		"scaling_available_governors": "performance powersave schedutil",
		"scaling_max_freq":            "2000000", "cpuinfo_max_freq": fmt.Sprint(2_000_000 + 1000*n)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func governor(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(args, &out, &errs)
	return code, out.String(), errs.String()
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		governor, driver string
		code             int
		want             []string
	}{
		{"performance", "acpi-cpufreq", exitOK, []string{"CPU governor, policy0", "performance (acpi-cpufreq)", " ok\n", "is ready for benchmarking: 1 check passed.\n"}},
		{"schedutil", "acpi-cpufreq", exitOK, []string{"1 warning.\n", "governor --set performance"}},
		{"powersave", "intel_pstate", exitOK, []string{"1 warning.\n"}}, // scales with load
		{"powersave", "acpi-cpufreq", exitFailure, []string{"fatal", "is not ready", "lowest frequency"}},
		{"", "", exitOK, []string{"no cpufreq", " ok\n", "is ready for benchmarking: 1 check passed.\n"}},
	} {
		code, out, errs := governor("--sys", sys(t, c.governor, c.driver))
		if code != c.code || errs != "" {
			t.Errorf("%s of %s: exit code %d, want %d: %s", c.governor, c.driver, code, c.code, errs)
		}
		for _, w := range c.want {
			if !strings.Contains(out, w) {
				t.Errorf("%s of %s: no %q in\n%s", c.governor, c.driver, w, out)
			}
		}
	}
}

func TestLargeMachineIsSummarized(t *testing.T) {
	root := sys(t, "performance", "acpi-cpufreq")
	for n := 1; n < 192; n++ {
		addPolicy(t, root, n, "schedutil", "acpi-cpufreq")
	}
	code, out, _ := governor("--sys", root)
	for _, want := range []string{"CPU governor, policy0 ", "CPU governor, policy1-191 ", "CPU clock limit, policy1-191 ", "2001 to 2191 MHz"} {
		if code != exitOK || !strings.Contains(out, want) || strings.Count(out, "\n") > 9 {
			t.Errorf("exit code %d; want %q and at most 9 lines in\n%s", code, want, out)
		}
	}
}

func TestJSON(t *testing.T) {
	_, out, _ := governor("check", "--json", "--sys", sys(t, "schedutil", "x"))
	var all []checks.Result
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 || all[0].Passed || all[0].Required != "performance" {
		t.Errorf("%+v", all)
	}
}

func TestSetRestore(t *testing.T) {
	// The check of the restored governor is fatal, but the restore succeeds.
	root, state := sys(t, "powersave", "acpi-cpufreq"), filepath.Join(t.TempDir(), "state.json")
	if code, out, errs := governor("--set", "performance", "--sys", root, "--state", state); code != exitOK ||
		!strings.Contains(out, "1 check passed") {
		t.Fatalf("exit code %d\n%s%s", code, out, errs)
	}
	if code, out, errs := governor("--restore", "--sys", root, "--state", state); code != exitOK || !strings.Contains(out, "powersave") {
		t.Fatalf("exit code %d\n%s%s", code, out, errs)
	}
	if code, _, errs := governor("--restore", "--sys", root, "--state", state); code != exitFailure ||
		!strings.Contains(errs, "no saved governors") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"performance"}, exitUsage, "did you mean --set performance?"},
		{[]string{"--set", "a", "--restore"}, exitUsage, "mutually exclusive"},
		{[]string{"check", "--restore"}, exitUsage, "check changes nothing"},
		{[]string{"--warp"}, exitUsage, "--help"},
		{[]string{"--set", "performance", "--sys", sys(t, "", "")}, exitFailure, "no cpufreq"},
		{[]string{"--set", "warp", "--sys", sys(t, "schedutil", "")}, exitFailure, "available: performance, powersave, schedutil"},
	} {
		if code, _, errs := governor(c.args...); code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("%v: exit code %d, %s", c.args, code, errs)
		}
	}
}
