package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"go.yaml.in/yaml/v3"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func text(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// served returns the known metrics and their labels: the broker's from docs/reference/metrics.md, loadscript's from its
// package comment, and the Go runtime and process metrics.
func served(t *testing.T) map[string]metric {
	t.Helper()
	all := map[string]metric{"up": {}}
	row := regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\| ([a-z]+) \\| ([^|]*) \\|")
	for _, m := range row.FindAllStringSubmatch(text(t, "../docs/reference/metrics.md"), -1) {
		all[m[1]] = metric{kind: m[2], labels: strings.FieldsFunc(m[3], func(r rune) bool { return r == ',' || r == ' ' })}
	}
	for _, name := range []string{"process_cpu_seconds_total", "process_resident_memory_bytes", "process_open_fds",
		"go_goroutines", "go_memstats_heap_inuse_bytes"} {
		all[name] = metric{}
	}
	line := regexp.MustCompile(`(?m)^//\t([a-z_]+)(?:\{([a-z,]*)\})? +(histogram)?`)
	found := line.FindAllStringSubmatch(text(t, "../loadscript/internal/output/live/doc.go"), -1)
	for _, m := range found {
		labels := []string{"scenario"}
		if m[2] != "" {
			labels = append(labels, strings.Split(m[2], ",")...)
		}
		all["streambus_benchmark_"+m[1]] = metric{kind: m[3], labels: labels}
	}
	if len(all) < 80 || len(found) < 8 {
		t.Fatalf("only %d metrics are known, %d of them loadscript's: has the form of the documents changed?", len(all), len(found))
	}
	return all
}

type metric struct {
	kind   string
	labels []string
}

// asked returns the metrics in an expression, with the labels that it matches on.
var (
	selector = regexp.MustCompile(`\b((?:streambus|kafka|process|go)_[a-z_]+|up)\b(?:\{([^}]*)\})?`)
	label    = regexp.MustCompile(`([a-z_]+)\s*(?:=~|!~|!=|=)\s*"`)
)

// check returns the problems of an expression.
func check(expr string, all map[string]metric) (wrong []string, names int) {
	for _, m := range selector.FindAllStringSubmatch(expr, -1) {
		names++
		name := m[1]
		known, ok := all[name]
		for _, part := range []string{"_bucket", "_sum", "_count"} {
			if base, cut := strings.CutSuffix(name, part); !ok && cut && all[base].kind == "histogram" {
				known, ok = all[base], true
				known.labels = append(slices.Clone(known.labels), "le")
			}
		}
		if !ok {
			wrong = append(wrong, name+" is not served")
			continue
		}
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			if l[1] != "instance" && l[1] != "job" && !slices.Contains(known.labels, l[1]) {
				wrong = append(wrong, fmt.Sprintf("%s has no label %s", name, l[1]))
			}
		}
	}
	return wrong, names
}

func TestCheck(t *testing.T) {
	all := map[string]metric{"streambus_x_total": {"counter", []string{"topic"}}, "streambus_y_seconds": {"histogram", nil}}
	for expr, want := range map[string]string{
		`rate(streambus_x_total{topic="a",instance=~"b"}[5m])`:              "",
		`histogram_quantile(0.9, sum by (le) (streambus_y_seconds_bucket))`: "",
		`streambus_z`:                  "streambus_z is not served",
		`streambus_x_total{code="a"}`:  "streambus_x_total has no label code",
		`streambus_x_total_bucket > 1`: "streambus_x_total_bucket is not served",
	} {
		if wrong, _ := check(expr, all); strings.Join(wrong, "") != want {
			t.Errorf("%s: %v, want %q", expr, wrong, want)
		}
	}
}

func TestAlerts(t *testing.T) {
	checkAlerts(t, "alerts.yml", 12)
	checkAlerts(t, "mirror-alerts.yml", 6)
}

func checkAlerts(t *testing.T, name string, atLeast int) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr, For    string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(text(t, name)), &file); err != nil {
		t.Fatal(err)
	}
	all, names := served(t), 0
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			wrong, n := check(r.Expr, all)
			names += n
			if len(wrong) > 0 || n == 0 {
				t.Errorf("%s: %v (%d metrics)", r.Alert, wrong, n)
			}
			if s := r.Labels["severity"]; s != "page" && s != "ticket" || r.Annotations["summary"] == "" || r.Annotations["do"] == "" {
				t.Errorf("%s: an alert needs a severity, a summary and advice: %v %v", r.Alert, r.Labels, r.Annotations)
			}
		}
	}
	if names < atLeast {
		t.Errorf("only %d metrics are queried", names)
	}
}

var dashboards = []string{"grafana/brokers.json", "grafana/load.json"}

// dashboard holds the fields of a Grafana dashboard that the tests check.
type dashboard struct {
	Templating struct{ List []struct{ Query string } }
	Panels     []struct {
		ID      int
		Title   string
		GridPos struct{ X, Y, W, H int }
		Targets []struct{ Expr string }
	}
}

func read(t *testing.T, name string) (d dashboard) {
	t.Helper()
	if err := json.Unmarshal([]byte(text(t, name)), &d); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return d
}

func TestDashboards(t *testing.T) {
	all := served(t)
	for _, name := range dashboards {
		d := read(t, name)
		exprs := map[string]string{}
		for _, v := range d.Templating.List {
			exprs["variable "+v.Query] = v.Query
		}
		ids, names := map[int]bool{}, 0
		for i, p := range d.Panels {
			if ids[p.ID] {
				t.Errorf("%s: two panels have the id %d", name, p.ID)
			}
			ids[p.ID] = true
			for j, target := range p.Targets {
				exprs[fmt.Sprintf("%s, query %d", p.Title, j)] = target.Expr
			}
			for _, q := range d.Panels[:i] {
				a, b := p.GridPos, q.GridPos
				if a.X < b.X+b.W && b.X < a.X+a.W && a.Y < b.Y+b.H && b.Y < a.Y+a.H {
					t.Errorf("%s: %q and %q overlap", name, p.Title, q.Title)
				}
			}
		}
		for where, e := range exprs {
			wrong, n := check(e, all)
			names += n
			if len(wrong) > 0 {
				t.Errorf("%s: %s: %v", name, where, wrong)
			}
		}
		if names < 10 {
			t.Errorf("%s: only %d metrics are queried", name, names)
		}
	}
}

// The scrape configuration uses existing paths and the default port.
func TestScrapePorts(t *testing.T) {
	var file struct {
		Scrape []struct {
			Job    string                       `yaml:"job_name"`
			Path   string                       `yaml:"metrics_path"`
			Static []struct{ Targets []string } `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	if err := yaml.Unmarshal([]byte(text(t, "prometheus.yml")), &file); err != nil {
		t.Fatal(err)
	}
	metrics := text(t, "../docs/reference/metrics.md")
	for _, s := range file.Scrape {
		if s.Path != "" && !strings.Contains(metrics, "`"+s.Path+"`") {
			t.Errorf("%s: nothing is served at %s", s.Job, s.Path)
		}
		if target := s.Static[0].Targets[0]; s.Job == "loadscript" && (strings.Contains(text(t, "../docs/reference/settings.md"), target) ||
			!strings.Contains(text(t, "../docs/loadscript/results-and-ci.md"), "--prometheus "+target)) {
			t.Errorf("loadscript: %s is a default of the broker, or not the address in the guide", target)
		}
		if s.Job != "loadscript" && !strings.Contains(metrics, s.Static[0].Targets[0]) {
			t.Errorf("%s: %s is not the default of http.listeners", s.Job, s.Static[0].Targets[0])
		}
	}
	if len(file.Scrape) != 3 {
		t.Errorf("%d jobs", len(file.Scrape))
	}
}

// seccompSyscalls returns the calls that the profile allows. It must be an allow list.
func seccompSyscalls(t *testing.T) map[string]bool {
	var p struct {
		DefaultAction string
		Syscalls      []struct {
			Names  []string
			Action string
		}
	}
	if err := json.Unmarshal([]byte(text(t, "seccomp.json")), &p); err != nil {
		t.Fatal(err)
	}
	allowed := map[string]bool{}
	for _, s := range p.Syscalls {
		for _, n := range s.Names {
			if allowed[n] || s.Action != "SCMP_ACT_ALLOW" {
				t.Errorf("%s: twice, or not allowed (%s)", n, s.Action)
			}
			allowed[n] = true
		}
	}
	if p.DefaultAction != "SCMP_ACT_ERRNO" {
		t.Errorf("the default is %s", p.DefaultAction)
	}
	return allowed
}

func TestSeccompRefusesDangerousSyscalls(t *testing.T) {
	allowed := seccompSyscalls(t)
	for _, n := range []string{"ptrace", "mount", "umount2", "bpf", "kexec_load", "init_module", "setns", "unshare",
		"userfaultfd", "perf_event_open", "process_vm_readv", "reboot", "keyctl"} {
		if allowed[n] {
			t.Errorf("%s is allowed", n)
		}
	}
}

// The Dockerfile compiles as make does. deploy/platforms runs its last stage.
func TestImageBuildStage(t *testing.T) {
	d, makefile := text(t, "Dockerfile"), text(t, "../Makefile")
	for _, want := range []string{"-tags " + variable(t, makefile, "TAGS"), variable(t, makefile, "LDFLAGS")} {
		if !strings.Contains(d, want) {
			t.Errorf("the Dockerfile has no %s", want)
		}
	}
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(text(t, "../go.mod"))[1]
	if !strings.Contains(d, "golang:"+version+"-") {
		t.Errorf("the Dockerfile does not build with Go %s, as go.mod says", version)
	}
}
