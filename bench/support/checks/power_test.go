package checks

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const cpuDir = "sys/devices/system/cpu/"

func failures(all []Result) []Result {
	return slices.DeleteFunc(all, func(r Result) bool { return r.Passed })
}

// Each machine is as its driver shows it after the advice: the governor is performance, and turbo is off.
func TestTunedMachinesPassAndCappedOnesDoNot(t *testing.T) {
	const policy, noTurbo, boost = "cpufreq/policy0/", "intel_pstate/no_turbo", "cpufreq/boost"
	const limit, highest, table = policy + "scaling_max_freq", policy + "cpuinfo_max_freq", policy + "scaling_available_frequencies"
	for name, c := range map[string]struct {
		files   map[string]string
		seesCap bool
	}{
		"intel_pstate before 6.10": {map[string]string{noTurbo: "1", highest: "3500000", policy + "base_frequency": "2600000"}, true},
		"intel_pstate without HWP": {map[string]string{noTurbo: "1", highest: "3500000"}, false},
		"amd-pstate":               {map[string]string{boost: "0", highest: "2600000"}, true},
		"amd-pstate before 6.11":   {map[string]string{highest: "2600000"}, true},
		"acpi-cpufreq on AMD":      {map[string]string{boost: "0", highest: "3740000", table: "2600000 1500000"}, true},
		"acpi-cpufreq on Intel":    {map[string]string{boost: "0", highest: "2601000", table: "2601000 2600000 1500000"}, true},
	} {
		for kHz, fails := range map[string]bool{"2600000": false, "1500000": c.seesCap} {
			files := map[string]string{cpuDir + policy + "scaling_governor": "performance", cpuDir + limit: kHz}
			for file, text := range c.files {
				files[cpuDir+file] = text
			}
			if got := failures(Power(machine(t, files).path("sys"))); (len(got) > 0) != fails {
				t.Errorf("%s, limited to %s kHz: %+v", name, kHz, got)
			}
		}
	}
}

func TestIntelPstateHasALimitOfItsOwn(t *testing.T) {
	for limit, want := range map[string]int{"100": 0, "30": 1} {
		if got := failures(Power(machine(t, map[string]string{cpuDir + "intel_pstate/max_perf_pct": limit}).path("sys"))); len(got) != want {
			t.Errorf("%s %%: %+v", limit, got)
		}
	}
}

func TestDeepIdleStatesPassAfterTheAdvice(t *testing.T) {
	files := map[string]string{cpuDir + "cpu1/online": "0", cpuDir + "cpu1/cpuidle/state3/latency": "999"}
	for _, cpu := range []string{"cpu0", "cpu11"} {
		for state, latency := range map[string]string{"state1": "10", "state2": "133", "state3": "890"} {
			dir := cpuDir + cpu + "/cpuidle/" + state
			maps.Copy(files, map[string]string{dir + "/name": state, dir + "/latency": latency, dir + "/disable": "0"})
		}
	}
	sys := machine(t, files).path("sys")
	r := Power(sys)[1]
	expect(t, r, false, Warning, "890 µs (state3)")
	advice := strings.Replace(r.Do[strings.LastIndex(r.Do, ": ")+2:], "sudo ", "", 1)
	if out, err := exec.Command("sh", "-c", advice).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", advice, err, out)
	}
	expect(t, Power(sys)[1], true, Warning, "10 µs (state1)")

	files["dev/cpu_dma_latency"] = ""
	tuned := machine(t, files)
	if err := os.WriteFile(tuned.path("dev/cpu_dma_latency"), make([]byte, 4), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, Power(tuned.path("sys"))[1], true, Warning, "none enabled")
}

func TestOnlyAMachineOnItsOwnBatteryIsReported(t *testing.T) {
	const dir = "sys/class/power_supply/"
	for _, c := range []struct {
		status, scope, online string
		want                  int
	}{{"Discharging", "System", "0", 1}, {"Discharging", "Device", "0", 0}, {"Discharging", "System", "1", 0}, {"Full", "System", "0", 0}} {
		s := machine(t, map[string]string{dir + "BAT0/type": "Battery", dir + "BAT0/status": c.status, dir + "BAT0/scope": c.scope,
			dir + "AC/type": "Mains", dir + "AC/online": c.online})
		if got := failures(Power(s.path("sys"))); len(got) != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
