package broker

import (
	"log/slog"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/broker/internal/config"
)

// containerReceiveBytes is the default receive buffer of client connections under a cgroup's memory limit. It is twice
// Kafka's default, and within the default of net.core.rmem_max.
const containerReceiveBytes = 200 << 10

// socketBuffers are the buffer sizes of accepted connections.
type socketBuffers struct{ clients, brokers sockets.Buffers }

// socketBuffersOf applies the settings. The kernel charges a cgroup for unread requests, and autotuning lets each stalled
// producer hold megabytes of them, so clients then get a fixed buffer by default. Other brokers are few.
func socketBuffersOf(c *config.Config, limit memory.Bound) socketBuffers {
	receive := c.Value("socket.receive.buffer.bytes")
	set := sockets.Buffers{Send: c.Int("socket.send.buffer.bytes"), Receive: int(receive.Num)}
	b := socketBuffers{clients: set, brokers: set}
	if limit.Cgroup && receive.Source == config.Default {
		b.clients.Receive = containerReceiveBytes
	}
	return b
}

func (b socketBuffers) of(l config.Listener) sockets.Buffers {
	if l.InterBroker {
		return b.brokers
	}
	return b.clients
}

// report logs a size that the settings do not show.
func (b socketBuffers) report(log *slog.Logger) {
	if b.clients != b.brokers {
		log.Info("client connections get a fixed receive buffer, because a cgroup limits the memory; "+
			"socket.receive.buffer.bytes changes it", "bytes", b.clients.Receive)
	}
}

// warnOfCappedBuffers logs each setting that asks for a larger socket buffer than the kernel allows.
func warnOfCappedBuffers(c *config.Config, log *slog.Logger) {
	const warning = "the kernel caps a socket buffer; raise the sysctl, or change the setting to -1"
	if name := "socket.send.buffer.bytes"; (sockets.Buffers{Send: c.Int(name)}).Capped() {
		log.Warn(warning, "setting", name, "sysctl", "net.core.wmem_max")
	}
	for _, name := range []string{"socket.receive.buffer.bytes", "replica.socket.receive.buffer.bytes"} {
		if (sockets.Buffers{Receive: c.Int(name)}).Capped() {
			log.Warn(warning, "setting", name, "sysctl", "net.core.rmem_max")
		}
	}
}
