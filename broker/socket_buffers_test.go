package broker

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/config"
)

func TestDefaultReceiveBuffers(t *testing.T) {
	for name, c := range map[string]struct {
		set              []string
		cgroup           bool
		clients, brokers int
	}{
		"a machine":                   {nil, false, -1, -1},
		"a container":                 {nil, true, 204800, -1},
		"a container with autotuning": {[]string{"socket.receive.buffer.bytes=-1"}, true, -1, -1},
		"a container with a size":     {[]string{"socket.receive.buffer.bytes=65536"}, true, 65536, 65536},
	} {
		settings, err := config.Load(config.Sources{Set: c.set})
		if err != nil {
			t.Fatal(err)
		}
		b := socketBuffersOf(settings, memory.Bound{Bytes: 1 << 30, Cgroup: c.cgroup})
		clients, brokers := b.of(config.Listener{}).Receive, b.of(config.Listener{InterBroker: true}).Receive
		if clients != c.clients || brokers != c.brokers {
			t.Errorf("%s: clients get %d and brokers %d, want %d and %d", name, clients, brokers, c.clients, c.brokers)
		}
	}
}
