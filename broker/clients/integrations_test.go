//go:build clients

package clients

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/testsupport/launch"
)

var integrationsDir = flag.String("integrations", "", "the absolute `path` of the tools that TestIntegrations runs")

// TestIntegrations runs OpenTofu, topicctl and Burrow against three brokers. The first two must read back what they
// declared, and Burrow, which starts before any group exists, must report the exact lag. All of that must still hold
// after every broker has been killed and restarted.
func TestIntegrations(t *testing.T) {
	if *integrationsDir == "" {
		t.Skip("make test-integrations runs this test")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	defer cancel()
	c := startTestCluster(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.members.Clients()...), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	c.awaitFullISR(ctx, adm)
	w := newWorkspace(ctx, t, c.members.Clients())

	burrow := spawn(t, w.command("burrow", "-config-dir", "."))
	if err := burrow.AwaitLog(ctx, `"msg":"starting consumers"`); err != nil {
		t.Fatal(err)
	}
	// awaitLag produces ten more records and commits an offset.
	awaitLag := func(committed, want int64) {
		t.Helper()
		for range 10 {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "payments"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := burrow.Await(ctx, func() error {
			// Burrow drops a commit for a topic that it has not seen yet, so commit repeatedly, as a consumer does.
			var offsets kadm.Offsets
			offsets.AddOffset("payments", 0, committed, -1)
			if err := adm.CommitAllOffsets(ctx, "billing", offsets); err != nil {
				return err
			}
			return w.checkLag("billing", want)
		}); err != nil {
			t.Fatal(err)
		}
	}
	// Both commands exit with an error if the cluster differs from the declaration.
	plan := func(updated string) { w.run("tofu", "plan", "-detailed-exitcode", "-var", updated) }
	check := func() { w.run("topicctl", "check", "--cluster-config", "cluster.yaml", "topic.yaml") }

	w.run("tofu", "init", "-plugin-dir", filepath.Join(*integrationsDir, "providers"))
	for _, updated := range []string{"updated=false", "updated=true"} {
		w.run("tofu", "apply", "-auto-approve", "-var", updated)
		plan(updated)
	}
	w.run("topicctl", "apply", "--skip-confirm", "--sleep-loop-duration", "1s", "--cluster-config", "cluster.yaml", "topic.yaml")
	c.awaitFullISR(ctx, adm)
	check()
	awaitLag(3, 7)

	for i := range c.members {
		c.stop(i, syscall.SIGKILL)
	}
	for i := range c.members {
		c.start(i)
	}
	for _, p := range c.procs {
		if err := p.AwaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	awaitLag(5, 15)
	c.awaitFullISR(ctx, adm)
	plan("updated=true")
	check()
}

// workspace is a copy of the directory integrations with the addresses filled in. The tools run in it.
type workspace struct {
	ctx     context.Context
	t       *testing.T
	dir     string
	brokers []string
	burrow  string // the address of Burrow's HTTP API
}

func newWorkspace(ctx context.Context, t *testing.T, brokers []string) workspace {
	t.Helper()
	w := workspace{ctx, t, t.TempDir(), brokers, freeAddr(t)}
	addresses := strings.NewReplacer("$BROKER", brokers[0], "$BURROW", w.burrow)
	for _, name := range []string{"main.tf", "cluster.yaml", "topic.yaml", "burrow.toml"} {
		text, err := os.ReadFile(filepath.Join("integrations", name))
		if err == nil {
			err = os.WriteFile(filepath.Join(w.dir, name), []byte(addresses.Replace(string(text))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// command returns a tool's command. It inherits no environment, so it finds none of the user's clusters or credentials.
func (w workspace) command(tool string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(*integrationsDir, "bin", tool), args...)
	cmd.Dir = w.dir
	cmd.Env = []string{"HOME=" + w.dir, "AWS_EC2_METADATA_DISABLED=true", "TF_INPUT=0", "TF_CLI_ARGS=-no-color",
		"TF_VAR_brokers=" + strings.Join(w.brokers, ",")}
	return cmd
}

// run runs a tool, which must succeed.
func (w workspace) run(tool string, args ...string) {
	w.t.Helper()
	p := launch.Run(w.t, w.command(tool, args...))
	if code, err := p.Wait(); code != 0 || err != nil {
		w.t.Fatalf("%s %v: exit code %d: %v", tool, args, code, err)
	}
}

// checkLag compares a group's total lag in Burrow with want.
func (w workspace) checkLag(group string, want int64) error {
	req, err := http.NewRequestWithContext(w.ctx, http.MethodGet, "http://"+w.burrow+"/v3/kafka/test/consumer/"+group+"/lag", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var body struct{ Status struct{ TotalLag int64 } }
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		return err
	}
	if body.Status.TotalLag != want {
		return fmt.Errorf("the lag of %s in Burrow is %d (HTTP %d), want %d", group, body.Status.TotalLag, resp.StatusCode, want)
	}
	return nil
}
