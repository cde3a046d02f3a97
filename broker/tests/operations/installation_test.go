//go:build e2e

package operations

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

// password is that of every user of an installation.
const password = "password-of-the-test"

// installation is a cluster of broker processes as an operator sets it up: with SASL, ACLs, 1 GiB each, and otherwise the default
// settings. It has room for a fourth broker, and the test controls its clocks.
type installation struct {
	t        *testing.T
	dir      string
	settings []string
	founders child.Cluster
	machines []*machine
	skew     time.Duration
}

// machine is the place of one broker.
type machine struct {
	child.Member
	dir, http, web string
	process        *harness.Process
	faults         *harness.FaultInjector
}

// install starts three brokers, and creates the super user admin.
func install(t *testing.T, dir, program string, settings ...string) *installation {
	in := &installation{t: t, dir: dir, settings: settings}
	for range 3 {
		in.founders = append(in.founders, in.addMachine().Member)
	}
	in.start(program, in.machines...)
	harness.Must(t, os.WriteFile(filepath.Join(in.dir, "password"), []byte(password), 0o600))
	in.mustRun(program, "user create admin --password-file password")
	return in
}

func (in *installation) addMachine() *machine {
	id, ports := len(in.machines)+1, freeport.Find(in.t, 4)
	m := &machine{dir: filepath.Join(in.dir, fmt.Sprint("data-", id)), http: child.Loopback(ports[2]), web: child.Loopback(ports[3]),
		Member: child.Member{ID: id, Client: child.Loopback(ports[0]), Peer: child.Loopback(ports[1]), Protocol: "SASL_PLAINTEXT"}}
	in.machines = append(in.machines, m)
	return m
}

// start starts brokers together, and waits until they are ready.
func (in *installation) start(program string, machines ...*machine) {
	in.t.Helper()
	for _, m := range machines {
		own := []string{"http.listeners=http://" + m.http, "web.listeners=http://" + m.web, "super.users=User:admin"}
		cmd := child.Broker(program, m.dir, slices.Concat(in.founders.Settings(m.Member), own, in.settings)...)
		faults, theirs := harness.NewFailpoints(in.t, in.clockFault())
		inherited, err := theirs.(*net.UnixConn).File()
		harness.Must(in.t, err)
		cmd.ExtraFiles, cmd.Env = []*os.File{inherited}, append(os.Environ(), "STREAMBUS_FAILPOINTS=3", "GOMEMLIMIT=1GiB")
		m.faults, m.process = faults, harness.SpawnCommand(in.t, cmd)
		harness.Must(in.t, errors.Join(inherited.Close(), theirs.Close()))
		m.faults.Recv()
	}
	for _, m := range machines {
		m.process.WaitReady()
	}
}

func (in *installation) clockFault() string { return fmt.Sprint("delay=0s full=false skew=", in.skew) }

func (in *installation) now() time.Time { return time.Now().Add(in.skew) }

func (in *installation) running() []*machine {
	return slices.DeleteFunc(slices.Clone(in.machines), func(m *machine) bool { return !m.process.Running() })
}

// advance moves all clocks ahead.
func (in *installation) advance(d time.Duration) {
	in.skew += d
	for _, m := range in.running() {
		m.faults.Send(in.clockFault())
		m.faults.Recv()
	}
}

// outcome is the result of a command.
type outcome struct {
	code           int
	stdout, stderr string
}

// run runs a command, whose arguments contain no spaces, with its output in a pipe.
func (in *installation) run(program, line, stdin string) outcome {
	in.t.Helper()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(harness.Context(in.t), program, strings.Fields(line)...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = in.dir, strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		in.t.Fatal(err)
	}
	return outcome{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// mustRun runs a command on the machine of broker 1, and returns its output.
func (in *installation) mustRun(program, line string) string {
	in.t.Helper()
	out := in.run(program, line+" --data-dir data-1", "")
	if out.code != 0 {
		in.t.Fatalf("%s: %+v", line, out)
	}
	return out.stdout
}

// await waits until a check passes, and reports its last error if it never does.
func (in *installation) await(what string, check func() error) {
	in.t.Helper()
	var err error
	defer func() {
		if err != nil {
			in.t.Error(err)
		}
	}()
	testenv.Eventually(in.t, what, func() bool {
		err = check()
		return err == nil
	})
}

// awaitHealthy waits until the manual's health check passes, and no partition is being reassigned.
func (in *installation) awaitHealthy(program string) {
	in.t.Helper()
	in.await("the health check passes", func() error { return in.checkHealth(program) })
}

func (in *installation) checkHealth(program string) error {
	var overview struct {
		Remarks []string
		Moving  int
	}
	out := in.run(program, "cluster --format json --data-dir data-1", "")
	if json.Unmarshal([]byte(out.stdout), &overview) != nil || overview.Remarks == nil || len(overview.Remarks)+overview.Moving > 0 {
		return fmt.Errorf("streambus cluster: %+v %s", overview, out.stderr)
	}
	return nil
}

func (m *machine) get(t *testing.T, path string) string {
	_, body := harness.HTTPGet(t, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(m.http)), path)
	return body
}

// scrape returns a broker's samples by their series, such as name{label="value"}.
func (m *machine) scrape(t *testing.T) map[string]string {
	samples := map[string]string{}
	for line := range strings.Lines(m.get(t, "/metrics")) {
		if space := strings.LastIndexByte(line, ' '); strings.HasPrefix(line, "streambus_") {
			samples[line[:space]] = strings.TrimSpace(line[space:])
		}
	}
	return samples
}
