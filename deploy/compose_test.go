//go:build e2e

package deploy

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/tools/testenv"
)

// TestCompose starts the brokers of both Compose files, runs their health checks, and produces and consumes a record
// through the host and container addresses.
func TestCompose(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "streambus")
	for name, n := range map[string]int{"compose.yaml": 1, "compose-cluster.yaml": 3} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			var file struct {
				Name     string // the default, "deploy", would share volumes with unrelated projects
				Services map[string]struct {
					Command     []string
					Environment map[string]string
					Ports       []string
					Healthcheck struct{ Test []string }
				}
			}
			if err := yaml.Unmarshal([]byte(text(t, name)), &file); err != nil || len(file.Services) != n ||
				!strings.HasPrefix(file.Name, "streambus") {
				t.Fatalf("%d services of %q, %v", len(file.Services), file.Name, err)
			}
			var all []deployed
			var check []string
			for service, s := range file.Services {
				d := deployed{args: s.Command, names: map[string]string{service + ":19092": "19092", service + ":9093": "9093"}}
				for key, value := range s.Environment {
					d.env = append(d.env, key+"="+value)
				}
				for _, p := range s.Ports {
					at := strings.LastIndex(p, ":")
					d.names[p[:at]] = p[at+1:]
				}
				all, check = append(all, d), s.Healthcheck.Test
			}
			b := startAll(ctx, t, program, all)
			streambus := func(stdin string, args ...string) string {
				t.Helper()
				cmd := exec.CommandContext(ctx, program, args...)
				cmd.Stdin = strings.NewReader(stdin)
				var stderr strings.Builder
				cmd.Stderr = &stderr
				out, err := cmd.Output()
				if err != nil {
					t.Fatalf("streambus %v: %v\n%s", args, err, stderr.String())
				}
				return string(out)
			}
			for _, dir := range b.dirs {
				if !slices.Contains(check, "/var/lib/streambus") || check[1] != "/usr/bin/streambus" {
					t.Fatalf("the health check is %v", check)
				}
				own := slices.Clone(check[2:])
				own[slices.Index(own, "/var/lib/streambus")] = dir
				streambus("", own...)
			}
			outside, inside := strings.Join(b.addresses("9092"), ","), strings.Join(b.addresses("19092"), ",")
			streambus("", "topic", "create", "greetings", "--brokers", outside)
			streambus("hello\n", "topic", "produce", "greetings", "--brokers", inside)
			if out := streambus("", "topic", "consume", "greetings", "--from", "start", "--exit-at-end", "--brokers",
				outside); out != "hello\n" {
				t.Errorf("consumed %q", out)
			}
		})
	}
}
