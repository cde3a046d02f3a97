package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/tools/testenv"
)

// A run takes its brokers, credentials and client settings from the file, and its results list them without the password.
func TestRunWithCommandConfig(t *testing.T) {
	testenv.RealTime(t)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "hunter2"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var fromRack atomic.Bool
	cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fromRack.CompareAndSwap(false, r.(*kmsg.FetchRequest).Rack == "zone-a")
		return nil, nil, false
	})
	dir := t.TempDir()
	config, script, out := filepath.Join(dir, "client.properties"), filepath.Join(dir, "s.star"), filepath.Join(dir, "out")
	for path, text := range map[string]string{
		config: "bootstrap.servers=" + cluster.ListenAddrs()[0] + "\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			"sasl.username=alice\nsasl.password=hunter2\nclient.rack=zone-a\nretries=3\n",
		script: `scenario("s", produce("t"), consume("t"), rate = "100/s", duration = "300ms", thresholds = ["produce.latency.max < 1m"])`,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var printed, notes bytes.Buffer
	cmd := newRun(&printed, &notes)
	cmd.SetArgs([]string{script, "--command-config", config, "--out", out})
	if err := cmd.Execute(); err != nil || !fromRack.Load() {
		t.Fatalf("%v; fetched with the rack: %v\n%s%s", err, fromRack.Load(), &notes, &printed)
	}
	want := map[string]string{output.ResultsFile: `"no effect"`, output.PageFile: "PLAIN: applied"}
	files, _ := filepath.Glob(filepath.Join(out, "*.*"))
	for _, path := range files {
		b, err := os.ReadFile(path)
		if name := filepath.Base(path); err != nil || bytes.Contains(b, []byte("hunter2")) || !bytes.Contains(b, []byte(want[name])) {
			t.Errorf("%s has the password, or lacks %q: %v", name, want[name], err)
		}
	}
	if len(files) < len(want) || strings.Contains(printed.String()+notes.String(), "hunter2") {
		t.Errorf("%v\n%s%s", files, &notes, &printed)
	}
}

// A script sees the cluster in its parameter, however the command line names it. A default of its own precedes the file.
func TestAScriptSeesItsBrokers(t *testing.T) {
	t.Parallel()
	d := replayDir{t, t.TempDir()}
	config := " --command-config " + d.write("client.properties", "bootstrap.servers=127.0.0.1:1, 127.0.0.1:2\n")
	const scenario = `scenario("s", produce("t"), rate = 1, duration = "1s")`
	own := d.write("own.star", `param("brokers", "127.0.0.1:3")`+"\n"+scenario)
	for args, want := range map[string]struct {
		brokers string
		expires bool
	}{
		"@std/stress.star":                                         {"", true},
		"@std/stress.star" + config:                                {"127.0.0.1:1,127.0.0.1:2", false},
		"@std/stress.star -p brokers=127.0.0.1:4" + config:         {"127.0.0.1:4", false},
		own + config:                                               {"127.0.0.1:3", false},
		d.write("none.star", scenario) + " -p brokers=127.0.0.1:4": {"127.0.0.1:4", false},
	} {
		var notes bytes.Buffer
		f := &scriptFlags{}
		cmd := scriptCommand("plan", "", "", "", io.Discard, &notes, f, func(cmd *cobra.Command, cl commandLine) error {
			path, settings, err := oneScript(cmd, cl, f)
			if err != nil {
				return err
			}
			l, err := load(t.Context(), cmd, path, f, settings, &notes)
			if err == nil && (strings.Join(l.brokers, ",") != want.brokers || (len(l.plan.Topics()[0].Config) > 0) != want.expires) {
				t.Errorf("%s: brokers %v, topics %v", args, l.brokers, l.plan.Topics())
			}
			return err
		})
		cmd.SetArgs(strings.Fields(args))
		if err := cmd.Execute(); err != nil {
			t.Errorf("%s: %v\n%s", args, err, &notes)
		}
	}
}
