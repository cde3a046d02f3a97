//go:build clients

package clients

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// peer is a broker process behind a proxy.
type peer struct {
	name     string // "StreamBus" or "Kafka 4.4.0"
	addr     string // of the proxy
	registry string // the URL of the schema registry; only for a single StreamBus broker
	dataDir  string
	proxy    *proxy
	kill     func()
	exited   chan struct{}
	logs     *tail

	configure func(properties string) string // edits Kafka's server.properties; may be nil
}

// startPeer starts the given kind of broker and stops it when the test ends.
func startPeer(t *testing.T, kind string) *peer {
	t.Helper()
	p := &peer{proxy: newProxy(t), dataDir: testenv.MemDir(t), exited: make(chan struct{}), logs: &tail{}}
	p.addr = p.proxy.addr()
	p.start(t, kind)
	return p
}

func (p *peer) start(t *testing.T, kind string) {
	t.Helper()
	switch kind {
	case "streambus":
		p.startStreamBus(t)
	case "cluster":
		p.startCluster(t)
	case "kafka":
		p.startKafka(t)
	default:
		t.Fatalf("-peer=%s: want streambus, cluster or kafka", kind)
	}
}

// crash kills and restarts the peer at the same client address.
func (p *peer) crash(t *testing.T, kind string) {
	t.Helper()
	p.kill()
	<-p.exited
	p.exited = make(chan struct{})
	p.start(t, kind)
}

func (p *peer) startStreamBus(t *testing.T) {
	p.name = "StreamBus"
	p.registry = fmt.Sprint("http://127.0.0.1:", freeport.Find(t, 1)[0])
	p.proxy.serve(p.serve(t, 1, "listeners=PLAINTEXT://127.0.0.1:0", "advertised.listeners=PLAINTEXT://"+p.addr,
		"web.listeners="+p.registry))
}

// startCluster runs three brokers. Clients bypass the proxy, which supports only one backend.
func (p *peer) startCluster(t *testing.T) {
	p.name = "a cluster of StreamBus"
	p.addr = fmt.Sprint("127.0.0.1:", freeport.Find(t, 1)[0])
	p.serve(t, 3, "listeners=PLAINTEXT://"+p.addr, "http.listeners=")
}

// serve starts StreamBus brokers and returns the address of the last to become ready.
func (p *peer) serve(t *testing.T, nodes int, set ...string) (address string) {
	t.Helper()
	program := testenv.Program(t, "streambus")
	args := []string{"broker", "--data-dir", p.dataDir}
	if nodes > 1 {
		args = append(args, "--nodes", fmt.Sprint(nodes))
	}
	for _, s := range append(set, "group.initial.rebalance.delay.ms=100", "commit.log.file.bytes=16777216",
		"commit.log.files=2", "log.reserve.bytes=0") {
		args = append(args, "--set", s)
	}
	ready := make(chan string, nodes)
	p.spawn(t, exec.Command(program, args...), func(line string) {
		if _, after, ok := strings.Cut(line, "broker is ready"); ok {
			_, listen, _ := strings.Cut(after, "listen=")
			ready <- strings.Fields(listen)[0]
		}
	})
	for range nodes {
		address = p.await(t, ready)
	}
	return address
}

func (p *peer) await(t *testing.T, ready <-chan string) (address string) {
	t.Helper()
	select {
	case address = <-ready:
	case <-p.exited:
		t.Fatalf("the broker did not start:\n%s", p.logs)
	case <-time.After(hangTimeout):
		t.Fatalf("the broker is not ready:\n%s", p.logs)
	}
	return address
}

// startKafka runs one Apache Kafka node as broker and controller. It has a separate inter-broker listener, so the proxy
// sees only clients.
func (p *peer) startKafka(t *testing.T) {
	p.name = "Apache Kafka " + kafkaVersion
	jars := requireJars(t, "kafka-4")
	ports := freeport.Find(t, 3)
	config := filepath.Join(t.TempDir(), "server.properties")
	text := fmt.Sprintf(`process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:%[2]d
listeners=PLAINTEXT://127.0.0.1:%[1]d,CONTROLLER://127.0.0.1:%[2]d,INTERNAL://127.0.0.1:%[3]d
advertised.listeners=PLAINTEXT://%[4]s,INTERNAL://127.0.0.1:%[3]d
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
log.dirs=%[5]s
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=100
num.partitions=1
`, ports[0], ports[1], ports[2], p.addr, p.dataDir)
	if p.configure != nil {
		text = p.configure(text)
	}
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	format := exec.Command("java", jvm(jars, "kafka.tools.StorageTool", "format", "--ignore-formatted", "-t",
		"U3RyZWFtQnVzQ2xpZW50cw", "-c", config)...)
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("format Kafka's directory: %v\n%s", err, out)
	}
	p.spawn(t, exec.Command("java", jvm(jars, "kafka.Kafka", config)...), func(string) {})
	backend := fmt.Sprint("127.0.0.1:", ports[0])
	for until := time.Now().Add(hangTimeout); ; {
		if c, err := net.Dial("tcp", backend); err == nil {
			c.Close()
			break
		}
		select {
		case <-p.exited:
			t.Fatalf("Kafka did not start:\n%s", p.logs)
		case <-time.After(200 * time.Millisecond):
		}
		if time.Now().After(until) {
			t.Fatalf("Kafka is not ready:\n%s", p.logs)
		}
	}
	p.proxy.serve(backend)
}

// spawn starts a program that dies with the test process, and stops it with SIGTERM when the test ends.
func (p *peer) spawn(t *testing.T, cmd *exec.Cmd, line func(string)) {
	t.Helper()
	r, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, w
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.kill = func() { _ = cmd.Process.Kill() }
	read, exited := make(chan struct{}), p.exited
	go func() {
		defer close(read)
		for s := bufio.NewScanner(r); s.Scan(); {
			fmt.Fprintln(p.logs, s.Text())
			line(s.Text())
		}
		_, _ = io.Copy(io.Discard, r)
	}()
	go func() {
		_ = cmd.Wait()
		w.Close()
		<-read
		close(exited)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-exited:
		case <-time.After(hangTimeout):
			t.Errorf("%s does not stop", p.name)
			_ = cmd.Process.Kill()
			<-exited
		}
	})
}

func (p *peer) alive() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// tail keeps the end of a program's output, and every line that reports an internal error.
type tail struct {
	mu   sync.Mutex
	buf  []byte
	bugs []string
}

func (l *tail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Contains(b, []byte("BUG")) || bytes.Contains(b, []byte("panic:")) {
		l.bugs = append(l.bugs, string(b))
	}
	l.buf = append(l.buf, b...)
	if over := len(l.buf) - 64<<10; over > 0 {
		l.buf = append(l.buf[:0], l.buf[over:]...)
	}
	return len(b), nil
}

func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.buf)
}
