//go:build e2e

package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestMain lets the scripts run the test binary as the streambus command.
func TestMain(m *testing.M) {
	testenv.SetParallel(6)
	testscript.Main(m, map[string]func(){"streambus": func() {
		defaultTimeout = time.Minute // tolerate a loaded machine
		main()
	}})
}

// TestScripts runs testdata/*.txtar, each in its own directory, with these commands in addition to testscript's:
//
//	broker [ARG…]    starts a broker on $WORK/data and sets $BROKERS; the broker is killed when the script ends
//	halt             sends it SIGTERM and requires exit code 0 (testscript reserves the name stop)
//	crash            kills it and waits until its ports, or those of its nodes, are closed
//	crash N          kills node N and waits for its restart
//	kfake [secure]   starts franz-go's fake cluster and sets $BROKERS; secure enables SASL and ACLs, with the
//	                 superuser root and the password secret
//	kfake no-ids     starts one whose metadata has no topic IDs
//	flip FILE AT     flips a bit in a file
//
// $MEMDIR is a data directory for scripts whose results would depend on how full the machine's disk is.
func TestScripts(t *testing.T) {
	mem := testenv.MemDir(t)
	testscript.Run(t, testscript.Params{
		Dir: "testdata", UpdateScripts: *rewrite, RequireExplicitExec: true, RequireUniqueNames: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("MEMDIR", filepath.Join(mem, filepath.Base(env.WorkDir)))
			env.Setenv("GOGC", "400") // Most commands then finish before their first garbage collection.
			env.Values[scriptTest{}] = t
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"broker": startBroker, "halt": stopBroker, "crash": crash, "kfake": startKfake, "flip": flip,
		},
	})
}

// scriptTest is the key of the test that runs the scripts.
type scriptTest struct{}

func startBroker(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("usage: broker [ARG…]")
	}
	bin := filepath.Join(filepath.SplitList(ts.Getenv("PATH"))[0], "streambus")
	cmd := child.Broker(bin, ts.MkAbs("data"), "listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "commit.log.file.bytes=2097152",
		"commit.log.files=2", "group.initial.rebalance.delay.ms=0", "log.segment.bytes=65536", "log.reserve.bytes=0")
	cmd.Args, cmd.Dir = append(cmd.Args, args...), ts.MkAbs(".")
	p, err := launch.Start(cmd)
	ts.Check(err)
	t := ts.Value(scriptTest{}).(testing.TB)
	ts.Defer(func() {
		p.Kill()
		launch.CheckLog(t, p.Log.String())
	})
	ts.Check(p.AwaitReady(t.Context()))
	ts.Setenv("BROKERS", p.Listeners())
	brokers.Store(ts, p)
}

func stopBroker(ts *testscript.TestScript, neg bool, args []string) {
	found, ok := brokers.LoadAndDelete(ts)
	if neg || len(args) != 0 || !ok {
		ts.Fatalf("usage: halt, after broker")
	}
	ts.Check(found.(*launch.Process).Shutdown())
}

func crash(ts *testscript.TestScript, neg bool, args []string) {
	found, ok := brokers.Load(ts)
	if neg || len(args) > 1 || !ok {
		ts.Fatalf("usage: crash [NODE], after broker")
	}
	if len(args) == 0 {
		found.(*launch.Process).Kill()
		for _, addr := range strings.Split(ts.Getenv("BROKERS"), ",") {
			until(ts, "the port is closed: "+addr, func() bool {
				conn, err := net.Dial("tcp", addr)
				if err == nil {
					_ = conn.Close()
				}
				return err != nil
			})
		}
		return
	}
	old := nodeOf(ts, args[0])
	ts.Check(syscall.Kill(old, syscall.SIGKILL))
	until(ts, "node "+args[0]+" has restarted", func() bool { now := nodeOf(ts, args[0]); return now != 0 && now != old })
}

// nodeOf returns the PID of a node of the script's cluster, or 0.
func nodeOf(ts *testscript.TestScript, node string) int {
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	ts.Check(err)
	for _, name := range all {
		args, _ := os.ReadFile(name) // the process may have exited
		if !bytes.Contains(args, []byte("\x00"+ts.MkAbs(filepath.Join("data", node))+"\x00")) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(name)))
		ts.Check(err)
		return pid
	}
	return 0
}

func until(ts *testscript.TestScript, what string, done func() bool) {
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			ts.Fatalf("timed out waiting until %s", what)
		}
	}
}

// brokers maps each *testscript.TestScript to its *launch.Process. Scripts run concurrently.
var brokers sync.Map

func startKfake(ts *testscript.TestScript, neg bool, args []string) {
	opts := []kfake.Opt{kfake.NumBrokers(2), kfake.SeedTopics(2, "seeded")}
	switch {
	case neg || len(args) > 1 || len(args) == 1 && args[0] != "secure" && args[0] != "no-ids":
		ts.Fatalf("usage: kfake [secure|no-ids]")
	case len(args) == 1 && args[0] == "no-ids":
		versions := kversion.Tip()
		versions.SetMaxKeyVersion(int16(kmsg.Metadata), 9)
		opts = append(opts, kfake.MaxVersions(versions))
	case len(args) == 1:
		opts = append(opts, kfake.EnableACLs(), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "root", "secret"),
			kfake.Superuser("PLAIN", "root", "secret"))
	}
	c, err := kfake.NewCluster(opts...)
	ts.Check(err)
	ts.Defer(c.Close)
	ts.Setenv("BROKERS", strings.Join(c.ListenAddrs(), ","))
}

func flip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: flip FILE AT")
	}
	var at int
	_, err := fmt.Sscan(args[1], &at)
	ts.Check(err)
	name := ts.MkAbs(args[0])
	b, err := os.ReadFile(name)
	ts.Check(err)
	if at < 0 {
		at += len(b)
	}
	b[at] ^= 1
	ts.Check(os.WriteFile(name, b, 0o600))
}
