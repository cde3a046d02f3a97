package broker

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"sync"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/topics/admit"
)

// What the engine takes where there is enough: its own defaults.
const (
	cacheBytes   = 64 << 20
	cleanerBytes = 128 << 20
)

// responseBytes allows one request 2 GiB, which is also the largest frame of the protocol.
const responseBytes = 4 << 30

// replicationBytes is the memory for fetch responses from leaders. A standalone broker needs none.
func replicationBytes(c *config.Config) int64 {
	if _, clustered := c.BrokersListener(); !clustered {
		return 0
	}
	return 128 << 20
}

// requestBytes is how many bytes of requests are to be in work at most, as the settings have it.
func requestBytes(c *config.Config) int64 {
	if n := c.Long("queued.max.request.bytes"); n > 0 {
		return max(n, 1<<20)
	}
	return 512 << 20 // its default: there is no "no limit"
}

// goLimit is what Go's heap may have when the process starts: GOMEMLIMIT, or math.MaxInt64. It is asked once, before a broker lowers it.
var goLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// divideMemory deals out what the machine, the container and GOMEMLIMIT leave. It concerns the whole process.
func divideMemory(c *config.Config, log *slog.Logger) memory.Plan {
	bound := memory.Limit(os.DirFS("/"))
	if n := goLimit(); n < bound.Bytes {
		bound = memory.Bound{Bytes: n, Source: "GOMEMLIMIT"}
	}
	asked := requestBytes(c)
	wish := memory.Sizes{
		Requests: asked, Responses: responseBytes, Decompression: admit.MostMemory(), Cache: cacheBytes, Cleaner: cleanerBytes,
		Replication: replicationBytes(c), LargeCache: c.Long("large.batch.cache.bytes"),
	}
	plan := memory.Divide(bound.Bytes, wish)
	admit.SetMemory(plan.Decompression)
	if plan.Heap != math.MaxInt64 {
		debug.SetMemoryLimit(plan.Heap)
	}
	if plan.Requests < asked {
		log.Info("requests in work may have half of the memory that there is, which is less than queued.max.request.bytes",
			"limit", bound, "requests_bytes", plan.Requests)
	}
	if plan.LargeCache < wish.LargeCache && c.Value("large.batch.cache.bytes").Source != "default" {
		log.Info("large.batch.cache.bytes is capped at a sixteenth of the memory limit", "limit", bound, "cache_bytes", plan.LargeCache)
	}
	return plan
}

// largestRequest is the largest that is taken, in bytes. One that is larger than what all may have is let in alone, but not where there is no
// more memory.
func largestRequest(c *config.Config, plan memory.Plan) int {
	n := c.Int("socket.request.max.bytes")
	if plan.Requests < requestBytes(c) {
		n = int(min(int64(n), plan.Requests))
	}
	return n
}

// peerBytes is how many bytes of requests other brokers may have in work here.
func peerBytes(plan memory.Plan) int64 { return plan.Requests / 4 }

// forwardBytes is how many bytes of clients' requests this broker may have in work at the controller. Those of several brokers must leave room there for
// what brokers say to each other.
func forwardBytes(plan memory.Plan) int64 { return max(peerBytes(plan)/8, 1<<20) }
