//go:build e2e && linux

package main

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
	"github.com/streambus/streambus/tools/testenv"
	"golang.org/x/sys/unix"
)

// startDev starts `streambus broker --dev`, and returns a function that waits for the address on its standard output.
func startDev(t *testing.T, cmd *exec.Cmd) (p *launch.Process, address func() string) {
	t.Helper()
	var out launch.Log
	cmd.Stdout = &out
	p = launch.Run(t, cmd)
	return p, func() string {
		t.Helper()
		testenv.Eventually(t, "an address is printed", func() bool { return strings.Contains(out.String(), "\n") || !p.Running() })
		line, _, printed := strings.Cut(out.String(), "\n")
		if !printed {
			t.Fatal("no address was printed")
		}
		return strings.TrimSpace(line)
	}
}

// roundTrip creates a topic with three replicas, produces a record and consumes it in a group.
func roundTrip(t *testing.T, address string) {
	t.Helper()
	var out []byte
	for _, command := range []string{"topic create orders --partitions 6 --replication-factor 3", "topic produce orders",
		"topic consume orders --group readers --from start --max 1"} {
		cmd := exec.Command(testenv.Program(t, "streambus"), append(strings.Fields(command), "--bootstrap-server", address, "--timeout", "1m")...)
		cmd.Stdin, cmd.Stderr = strings.NewReader("hello\n"), t.Output()
		var err error
		if out, err = cmd.Output(); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
	if string(out) != "hello\n" {
		t.Errorf("consumed %q", out)
	}
}

func TestDevRemovesDataOfKilledBrokers(t *testing.T) {
	t.Parallel()
	tmp := testenv.MemDir(t)
	start := func() (*launch.Process, string) {
		cmd := exec.Command(testenv.Program(t, "streambus"), "broker", "--dev", "--port", "0")
		cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
		p, ready := startDev(t, cmd)
		return p, ready()
	}
	_, live := start()
	killed, _ := start()
	killed.Signal(syscall.SIGKILL)
	_, _ = killed.Wait()
	start()
	if left, _ := os.ReadDir(tmp); len(left) != 2 {
		t.Errorf("two running brokers have the directories %v", left)
	}
	roundTrip(t, live)
}

func TestDev(t *testing.T) {
	t.Parallel()
	for brokers, args := range map[int][]string{1: nil, 3: {"--nodes", "3"}} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			t.Parallel()
			tmp := testenv.MemDir(t)
			cmd := exec.Command(testenv.Program(t, "streambus"), append([]string{"broker", "--dev", "--port", "0"}, args...)...)
			cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
			p, ready := startDev(t, cmd)
			address := ready()
			if strings.Count(address, ":") != brokers {
				t.Errorf("the address is %q", address)
			}
			roundTrip(t, address)
			var used int64
			_ = filepath.WalkDir(tmp, func(path string, _ fs.DirEntry, _ error) error { // files come and go
				var st syscall.Stat_t
				if syscall.Stat(path, &st) == nil {
					used += st.Blocks * 512
				}
				return nil
			})
			if used == 0 || used > int64(brokers)*20<<20 {
				t.Errorf("the temporary directory holds %d bytes", used)
			}
			if err := p.Shutdown(); err != nil {
				t.Error(err)
			}
			if left, _ := os.ReadDir(tmp); len(left) > 0 {
				t.Errorf("%v was left behind", left)
			}
		})
	}
}

// TestPortKnownAfterStart does what Testcontainers does: it starts the broker in its own network namespace, publishes a
// port that is chosen afterwards, and then copies in the configuration.
func TestPortKnownAfterStart(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	dir := testenv.MemDir(t)
	file := filepath.Join(dir, "late.properties")
	cmd := exec.Command("sh", "-c", `ip link set lo up && exec "$@"`, "sh",
		testenv.Program(t, "streambus"), "broker", "--dev", "--config", file, "--wait-for-config")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "STREAMBUS_INSECURE=true", "KAFKA_LISTENERS=PLAINTEXT://:9092")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	p, ready := startDev(t, cmd)
	published := publish(t, p.Pid(), "127.0.0.1:9092")
	if err := os.WriteFile(file, []byte("advertised.listeners=PLAINTEXT://"+published), 0o644); err != nil {
		t.Fatal(err)
	}
	ready()
	roundTrip(t, published)
}

// publish forwards a free port to an address in the network namespace of a process, and returns the port's address.
func publish(t *testing.T, pid int, inside string) string {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { namespace.Close() })
	return tcpproxy.Start(t, tcpproxy.Options{Dial: func() (net.Conn, error) {
		runtime.LockOSThread() // never unlocked, so the thread exits with the connection's goroutine
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			t.Error(err)
			return nil, err
		}
		return net.Dial("tcp", inside)
	}}).Addr()
}
