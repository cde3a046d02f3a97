//go:build clients

package clients

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// peer is a broker process behind a proxy.
type peer struct {
	*launch.Process
	name     string // "StreamBus" or "Kafka 4.4.0"
	addr     string // of the proxy
	registry string // the URL of the schema registry; only for a single StreamBus broker
	dataDir  string
	proxy    *proxy

	// Kafka's additional listeners and settings
	listeners []child.Listener
	settings  []string
}

func newPeer(t *testing.T) *peer {
	t.Helper()
	p := &peer{proxy: newProxy(t), dataDir: testenv.MemDir(t)}
	p.addr = p.proxy.addr()
	return p
}

// startPeer starts the given kind of broker and stops it when the test ends.
func startPeer(t *testing.T, kind string) *peer {
	t.Helper()
	p := newPeer(t)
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
	p.Kill()
	p.start(t, kind)
}

func (p *peer) startStreamBus(t *testing.T) {
	p.name, p.registry = "StreamBus", "http://"+freeAddr(t)
	p.Process = serve(t, brokerCommand(t, p.dataDir, "listeners=PLAINTEXT://127.0.0.1:0", "advertised.listeners=PLAINTEXT://"+p.addr,
		"web.listeners="+p.registry))
	p.proxy.serve(p.Listeners())
}

// startCluster runs three brokers. Clients bypass the proxy, which supports only one backend.
func (p *peer) startCluster(t *testing.T) {
	p.name, p.addr = "a cluster of StreamBus", freeAddr(t)
	cmd := brokerCommand(t, p.dataDir, "listeners=PLAINTEXT://"+p.addr)
	cmd.Args = append(cmd.Args, "--nodes", "3")
	p.Process = serve(t, cmd)
}

// startKafka runs one Apache Kafka node. It has a separate inter-broker listener, so the proxy sees only clients.
func (p *peer) startKafka(t *testing.T) {
	p.name = "Apache Kafka " + kafkaVersion
	backend := freeAddr(t)
	cmd, err := child.Kafka{Jars: requireJars(t, "kafka-4"), Dir: p.dataDir,
		Listeners: append([]child.Listener{
			{Name: "INTERNAL", Addr: freeAddr(t)}, {Name: "PLAINTEXT", Addr: backend, Advertised: p.addr},
		}, p.listeners...),
		Settings: append([]string{
			"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4", "group.initial.rebalance.delay.ms=100",
		}, p.settings...),
	}.Command(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p.Process = spawn(t, cmd)
	if err := p.AwaitListener(t.Context(), backend); err != nil {
		t.Fatal(err)
	}
	p.proxy.serve(backend)
}

func freeAddr(t *testing.T) string { return child.Loopback(freeport.Find(t, 1)[0]) }

// brokerCommand returns the command of a StreamBus broker with a small data directory.
func brokerCommand(t *testing.T, dir string, set ...string) *exec.Cmd {
	t.Helper()
	return child.Broker(testenv.Program(t, "streambus"), dir, append([]string{"http.listeners=", "group.initial.rebalance.delay.ms=100",
		"commit.log.file.bytes=16777216", "commit.log.files=2", "log.reserve.bytes=0"}, set...)...)
}

// spawn starts a program, which must exit on SIGTERM when the test ends.
func spawn(t *testing.T, cmd *exec.Cmd) *launch.Process {
	t.Helper()
	p := launch.Run(t, cmd)
	t.Cleanup(func() {
		p.Signal(syscall.SIGTERM)
		if _, err := p.Wait(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// serve spawns StreamBus and waits until it is ready.
func serve(t *testing.T, cmd *exec.Cmd) *launch.Process {
	t.Helper()
	p := spawn(t, cmd)
	if err := p.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p
}
