package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// switchedListener closes its connections while a file exists, so that hooks can stop and start a mock broker. It
// confirms the stop with a second file.
type switchedListener struct {
	net.Listener
	file  string
	mu    sync.Mutex
	conns []net.Conn
}

func (l *switchedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.mu.Lock()
		l.conns = append(l.conns, c)
		l.mu.Unlock()
		l.apply()
	}
	return c, err
}

func (l *switchedListener) apply() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if exists(l.file) {
		for _, c := range l.conns {
			_ = c.Close()
		}
		l.conns = nil
		_ = os.WriteFile(l.file+".seen", nil, 0o600) // the hook waits for it
	}
}

// switchedCluster starts mock brokers with IDs from 0. Each is down while dir/down.ID exists.
func switchedCluster(t *testing.T, dir string, n int) string {
	t.Helper()
	var listeners []*switchedListener
	c, err := kfake.NewCluster(kfake.NumBrokers(n), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		listeners = append(listeners, &switchedListener{Listener: l, file: filepath.Join(dir, fmt.Sprint("down.", len(listeners)))})
		return listeners[len(listeners)-1], err
	}))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			for _, l := range listeners {
				l.apply()
			}
		}
	})
	t.Cleanup(func() {
		wg.Wait()
		c.Close()
	})
	return strings.Join(c.ListenAddrs(), ",")
}

func TestHooks(t *testing.T) {
	testenv.RealTime(t)
	testenv.RestoreSignals()
	t.Parallel()
	const (
		down    = `touch down.$BROKER_ID; until [ -e down.$BROKER_ID.seen ]; do sleep 0.1; done; echo down$BROKER_ID >>calls`
		up      = `rm -f down.$BROKER_ID; echo up$BROKER_ID >>calls`
		blocked = `touch blocked; until [ -e signalled ]; do sleep 0.1; done`
		fault   = `faults = [fault.kill(target.broker(1), at = "100ms", restart_after = "100ms")]`
	)
	hooks := func(list ...string) (args []string) {
		for _, h := range list {
			args = append(args, "--hook", h)
		}
		return append(args, "--waive", "quorum") // kfake has none
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, c := range map[string]struct {
		nightly     bool // it mostly sleeps, for up to 12 s
		single      bool // one broker instead of two
		args        []string
		script      string
		signal      syscall.Signal // sent to the process group once a command is blocked
		twice       bool           // the signal is repeated until loadscript exits
		code        plan.ExitCode
		calls, text string
	}{
		"a rolling restart": {nightly: true, args: hooks("restart=" + down + ";" + up), calls: "down0 up0 down1 up1", text: "broker 1 d"},
		"one broker":        {single: true, args: hooks("restart=" + down + ";" + up), calls: "down0 up0", text: "1 broker restarted"},
		"a scripted fault": {args: hooks("kill="+down, "start="+up), script: fault, calls: "down1 up1",
			text: "kill broker(1)"},
		"a hook does nothing": {args: append(hooks("restart=true"), "--hook-timeout", "3s"), code: plan.ExitInvalid,
			text: "had no effect"},
		"the stop hook fails": {args: hooks("stop="+down+"; echo hunter2; exit 3", "start="+up), code: plan.ExitInvalid,
			calls: "down0 up0", text: `exit status 3; see hooks.log; its last output was "hunter2"`},
		"the first start comes too early": {nightly: true,
			args:   append(hooks("kill="+down, "start=[ -e tried ] || exec touch tried; "+up), "--hook-timeout", "6s"),
			script: fault, calls: "down1 up1", text: "broker 1 is still down"},
		"the stop hook hangs": {nightly: true, args: append(hooks("stop=sleep 600", "start="+up), "--hook-timeout", "3s"), code: plan.ExitInvalid,
			calls: "up0", text: "did not exit within 3s"},
		"Ctrl-C in the start hook": {args: hooks("stop="+down, "start="+blocked+";"+up), signal: syscall.SIGINT,
			code: plan.ExitSignal, calls: "down0 up0"},
		"SIGTERM in the stop hook": {args: hooks("stop="+blocked+";"+down, "start="+up), signal: syscall.SIGTERM,
			code: plan.ExitSignal, calls: "down0 up0"},
		"SIGKILL in the stop hook": {args: hooks("stop="+blocked+";"+down, "start="+up), signal: syscall.SIGKILL, code: -1,
			calls: "down0 up0"},
		"a second Ctrl-C after a start that came too early": {signal: syscall.SIGINT, twice: true, code: plan.ExitKilled,
			args:  hooks("stop="+down, "start=[ -e blocked ] || exec touch blocked; "+up),
			calls: "down0 up0", text: "may be down: its start hook will run"},
		"the quorum cannot be checked": {args: []string{"--hook", "restart=" + down}, code: plan.ExitConfig, text: "add --waive quorum"},
		"SIGHUP does not reach --while": {args: []string{"--while", "BROKER_ID=0;" + down + ";" + blocked + "; sleep 0.3;" + up}, signal: syscall.SIGHUP,
			code: plan.ExitSignal, calls: "down0 up0"},
		"--while leaves a broker down": {args: []string{"--while", "BROKER_ID=1;" + down + "; exit 4"}, code: plan.ExitUnreachable,
			script: `verify = [], drain = "100ms"`, calls: "down1", text: "warning: broker 1 (127.0.0.1:"},
		"--while fails": {args: []string{"--while", "exit 4"}, code: plan.ExitInvalid, text: "exit status 4"},
		"Ctrl-C reaches --while": {args: []string{"--while", "trap 'echo trap >calls; exit 1' INT; touch blocked; while :; do sleep 0.1; done"},
			signal: syscall.SIGINT, code: plan.ExitSignal, calls: "trap"},
	} {
		wg.Go(func() { // the cases mostly sleep, so they are not subject to -parallel
			t.Run(name, func(t *testing.T) {
				if c.nightly && !testenv.Nightly() {
					t.Skip("it takes up to 12 s; set TEST_NIGHTLY=1")
				}
				dir, brokers := t.TempDir(), 2
				if c.single {
					brokers = 1
				}
				cmd := exec.CommandContext(t.Context(), "loadscript", append([]string{"run", "-", "--quiet", "--out", "out",
					"--prepare-limit", "3m", "--brokers", switchedCluster(t, dir, brokers)}, c.args...)...)
				var out bytes.Buffer
				cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, &out, &out, &syscall.SysProcAttr{Setpgid: true}
				duration := "1s"
				if c.script != "" {
					duration = "6s" // the fault begins once the ISRs have been checked
				}
				cmd.Stdin = strings.NewReader(fmt.Sprintf(`scenario("s", produce("t"), rate = "10/s", duration = %q, %s)`, duration, c.script))
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				if c.signal != 0 {
					testenv.Eventually(t, "a command runs", func() bool { return exists(filepath.Join(dir, "blocked")) })
					if err := syscall.Kill(-cmd.Process.Pid, c.signal); err != nil {
						t.Error(err)
					}
					if err := os.WriteFile(filepath.Join(dir, "signalled"), nil, 0o600); err != nil {
						t.Error(err)
					}
				}
				exited := make(chan struct{})
				go func() {
					defer close(exited)
					_ = cmd.Wait() // the exit code is checked below
				}()
				for c.twice && cmd.Process.Signal(c.signal) == nil {
					time.Sleep(duplicateWindow)
				}
				<-exited
				code, text := plan.ExitCode(cmd.ProcessState.ExitCode()), strings.Join(strings.Fields(out.String()), " ")
				busy := code == plan.ExitInvalid && c.code != code && strings.Count(text, "measurement invalid:") ==
					strings.Count(text, "measurement invalid: generator")
				if code != c.code && !busy || !strings.Contains(text, c.text) {
					t.Fatalf("exit code %d, want %d and %q:\n%s", code, c.code, c.text, &out)
				}
				for _, file := range []string{"results.json", "report.html", "junit.xml", "events.jsonl"} { // H6
					if text, _ := os.ReadFile(filepath.Join(dir, "out", file)); bytes.Contains(text, []byte("hunter2")) {
						t.Errorf("%s holds a hook's text or output", file)
					}
				}
				calls := func() string {
					text, _ := os.ReadFile(filepath.Join(dir, "calls")) // missing if no hook ran
					return strings.Join(strings.Fields(string(text)), " ")
				}
				if c.signal == syscall.SIGKILL || c.twice {
					testenv.Eventually(t, "the start hook runs", func() bool { return strings.Contains(calls(), "up") })
				}
				if got := calls(); got != c.calls {
					t.Errorf("calls %q, want %q:\n%s", got, c.calls, &out)
				}
			})
		})
	}
}

func TestDrillFlags(t *testing.T) {
	t.Parallel()
	ramp := filepath.Join(t.TempDir(), "ramp.star")
	if err := os.WriteFile(ramp, []byte(`scenario("s", produce("t"), stages = [ramp("5s", 5)])`), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"run @std/drill.star --hook restart=x":                          "--hook needs --brokers",
		"run @std/drill.star --hook restart=x --while y":                "mutually exclusive",
		"run @std/drill.star --hook-timeout 1m":                         "needs --hook or --while",
		"run @std/drill.star --while=":                                  "needs a command",
		"run @std/failover.star --while y":                              "has faults of its own",
		"plan " + ramp + " --while y":                                   "does not end with a constant rate",
		"run @std/failover.star --brokers 127.0.0.1:1 --hook restart=x": "fault.kill needs --hook kill=",
		"plan @std/drill.star --while ./upgrade.sh":                     "has recovered\n  ./upgrade.sh",
		"run @std/drill.star --brokers 127.0.0.1:1 --hook stop=x":       "add --hook start=",
		"run @std/drill.star --while y --waive topics":                  "--waive needs --hook",
		"run @std/drill.star --hook restart=x --waive isr":              "must be one of topics, quorum, replicas",
		"run @std/drill.star --expect-restarts 1":                       "needs --while",
		"run @std/drill.star --while y --expect-restarts some":          "must be a number of brokers, or all",
		"plan @std/drill.star --while y":                                "every broker has restarted",
		"run @std/drill.star --while y --hook-timeout 0s":               "must be above 0s",
	} {
		var out bytes.Buffer
		execute(t.Context(), strings.Fields(args), &out, &out)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: no %q in\n%s", args, want, &out)
		}
	}
}
