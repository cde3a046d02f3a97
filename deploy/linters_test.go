//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestPromtool runs promtool, if installed, on the configuration and on the dashboards' queries as rules.
func TestPromtool(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed (apt-get install prometheus); the files are only read as YAML")
	}
	// it reads the rules, too
	if out, err := exec.Command(promtool, "check", "config", "prometheus.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	type rule struct{ Record, Expr string }
	type group struct {
		Name  string
		Rules []rule
	}
	var rules struct{ Groups []group }
	rules.Groups = []group{{Name: "dashboards"}}
	variables := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*", "$scenario", ".*")
	for _, name := range dashboards {
		for _, p := range read(t, name).Panels {
			for _, q := range p.Targets {
				n := len(rules.Groups[0].Rules)
				rules.Groups[0].Rules = append(rules.Groups[0].Rules, rule{fmt.Sprintf("query:%d", n), variables.Replace(q.Expr)})
			}
		}
	}
	b, err := yaml.Marshal(rules)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(file, b, 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "check", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
