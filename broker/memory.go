package broker

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/broker/internal/server/health"
	"github.com/streambus/streambus/engine"
)

// cacheBytes and coldReadBytes are the engine's defaults, used if memory allows.
const cacheBytes, coldReadBytes = 256 << 20, 128 << 20

// responseBytes allows one request 2 GiB, which is also the largest frame of the protocol.
const responseBytes = 4 << 30

// replicationBytes is the memory for fetch responses from leaders. A standalone broker needs none.
func replicationBytes(c *config.Config) int64 {
	if _, clustered := c.InterBrokerListener(); !clustered {
		return 0
	}
	return 128 << 20
}

// requestBytes returns the configured limit on the bytes of requests in flight.
func requestBytes(c *config.Config) int64 {
	if n := c.Long("queued.max.request.bytes"); n > 0 {
		return max(n, 1<<20)
	}
	return 512 << 20 // the default; Kafka's "unlimited" is not supported
}

// goLimit returns the Go memory limit at process start: GOMEMLIMIT, or math.MaxInt64. It is read once, before a broker
// lowers it.
var goLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// memoryLimit returns the memory that the machine, the container and GOMEMLIMIT allow now.
func memoryLimit() memory.Bound {
	bound := memory.Limit(os.DirFS("/"))
	if n := goLimit(); n < bound.Bytes {
		bound = memory.Bound{Bytes: n, Source: "GOMEMLIMIT"}
	}
	return bound
}

// memoryLimitInterval is how often the broker reads its limit again.
const memoryLimitInterval = 10 * time.Second

// divideMemory divides the memory limit.
func divideMemory(c *config.Config, ownsProcess bool, log *slog.Logger) memory.Plan {
	bound := memoryLimit()
	configured := requestBytes(c)
	wanted := memory.Sizes{
		Requests: configured, Responses: responseBytes, Decompression: admit.MaxUsefulMemory(), Cache: cacheBytes,
		Cleaner:     math.MaxInt64, // its setting is dynamic: see cleanerOptions
		ColdReads:   coldReadBytes,
		Replication: replicationBytes(c), LargeCache: c.Long("large.batch.cache.bytes"), RemoteCache: remoteCacheBytes(c),
	}
	plan := memory.Divide(bound.Bytes, wanted)
	admit.SetMemory(plan.Decompression)
	if ownsProcess && plan.Heap != math.MaxInt64 {
		// No requests are in flight while the broker loads its state. followState sets the limit afterwards.
		debug.SetMemoryLimit(plan.Holding(plan.Limit).Heap)
	}
	if plan.Requests < configured {
		log.Info("queued.max.request.bytes is capped at half of the memory limit",
			"limit", bound, "requests_bytes", plan.Requests)
	}
	if plan.LargeCache < wanted.LargeCache && c.Value("large.batch.cache.bytes").Source != "default" {
		log.Info("large.batch.cache.bytes is capped at a sixteenth of the memory limit", "limit", bound, "cache_bytes", plan.LargeCache)
	}
	return plan
}

// cleanerOptions returns the current settings of compaction.
func cleanerOptions(v *config.View, plan memory.Plan) engine.CleanerOptions {
	o := engine.CleanerOptions{Threads: v.Int("log.cleaner.threads"), BytesPerSecond: math.MaxInt64,
		MapBytes: int(min(max(v.Long("log.cleaner.dedupe.buffer.size"), 1<<20), plan.Cleaner))}
	if rate := v.Value("log.cleaner.io.max.bytes.per.second").Real; rate > 0 && rate < 1<<62 {
		o.BytesPerSecond = int64(rate)
	}
	return o
}

// diskLimits returns the stated limits of the volume.
func diskLimits(v *config.View) engine.DiskLimits {
	return engine.DiskLimits{BytesPerSecond: v.Long(health.DiskThroughputKey), IOPS: v.Long(health.DiskIOPSKey)}
}

// largestRequest returns the maximum request size in bytes. A request larger than the whole request budget is admitted
// alone, unless the memory limit has lowered that budget.
func largestRequest(c *config.Config, plan memory.Plan) int {
	n := c.Int("socket.request.max.bytes")
	if plan.Requests < requestBytes(c) {
		n = int(min(int64(n), plan.Requests))
	}
	return n
}

// peerBytes returns the budget for inter-broker requests in flight.
func peerBytes(plan memory.Plan) int64 { return plan.Requests / 4 }

// forwardBytes returns the budget for client requests that this broker forwards to the controller. It is small, so that
// several forwarding brokers leave memory there for inter-broker requests.
func forwardBytes(plan memory.Plan) int64 { return max(peerBytes(plan)/8, 1<<20) }
