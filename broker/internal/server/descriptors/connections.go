package descriptors

import (
	"log/slog"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
)

// Connections applies the current connection limits to the server. It leaves file descriptors for the logs, which
// cannot roll a segment without one. The Go runtime has already raised the soft open-file limit to the hard one.
type Connections struct {
	Live        *config.Live
	Server      *listen.Server
	Quotas      *quota.Manager
	MemoryLimit int // allowed by the memory limit
	Reserved    int // in addition to max.connections

	logger   *slog.Logger
	segments func() int // counts the open segments

	mu             sync.Mutex // held by limit
	counted        int        // the open segments at the last call of limit
	cappedByFiles  bool       // already logged
	cappedByMemory bool       // already logged
}

// Serve keeps a server's connections within the limits from now on, and logs shortages.
func (d *Budget) Serve(c *Connections, tasks *periodic.Tasks) {
	c.logger, c.segments = d.logger, d.segments
	d.server.Store(c.Server)
	c.Live.Watch(func(v *config.View) {
		c.Quotas.SetConnections(float64(v.Int("max.connection.creation.rate")))
		c.limit()
	})
	tasks.Every(filesInterval, c.limit)
	tasks.Every(time.Second, c.followSegments)
	tasks.Every(time.Second, d.warn)
}

// minFreeFiles is the minimum of descriptors kept for new segments, directory syncs and probes.
const minFreeFiles = 64

// allowedConnections returns how many connections fit under the open-file limit, given open descriptors of which conns
// are connections. It keeps a quarter of the remainder for the logs.
func allowedConnections(limit uint64, open, conns int) int {
	allowed := int(min(limit, 1<<30)) - (open - conns)
	return max(allowed-max(allowed/4, minFreeFiles), 1)
}

// capByFiles lowers max.connections to what the open-file limit allows, and logs that. The caller holds mu.
func (c *Connections) capByFiles(setting, conns int) int {
	limit, open, ok := countDescriptors()
	if !ok {
		return setting
	}
	allowed := allowedConnections(uint64(limit), open, conns)
	if allowed >= setting {
		c.cappedByFiles = false
		return setting
	}
	if !c.cappedByFiles {
		c.logger.Warn("the open-file limit allows fewer connections than max.connections; raise it (ulimit -n, LimitNOFILE=)",
			"open_files", limit, "max.connections", setting, "taken", allowed)
	}
	c.cappedByFiles = true
	return allowed
}

// capByMemory lowers max.connections to what the memory limit allows, and logs that. The caller holds mu.
func (c *Connections) capByMemory(setting int) int {
	if setting > c.MemoryLimit && !c.cappedByMemory {
		c.logger.Info("the memory limit allows fewer connections than max.connections", "max.connections", setting,
			"allowed", c.MemoryLimit)
	}
	c.cappedByMemory = setting > c.MemoryLimit
	return min(setting, c.MemoryLimit)
}

// limit recomputes and applies the limits.
func (c *Connections) limit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counted = c.segments()
	v := c.Live.View()
	perIP, _ := config.PerIP(v.Value("max.connections.per.ip.overrides").Items) // validated when it was set
	c.Server.SetLimits(listen.Limits{
		Conns:      c.capByFiles(c.capByMemory(v.Int("max.connections")), c.Server.Conns()) + c.Reserved,
		ConnsPerIP: v.Int("max.connections.per.ip"), PerIP: perIP,
		Throttle: func(ip string, patience time.Duration) (time.Duration, bool) {
			return c.Quotas.Connect(time.Now(), ip, patience)
		},
	})
}

// followSegments calls limit if the logs have taken or returned many descriptors since, as when a topic is created.
func (c *Connections) followSegments() {
	c.mu.Lock()
	change := c.segments() - c.counted
	c.mu.Unlock()
	if max(change, -change) > minFreeFiles/4 {
		c.limit()
	}
}

// filesInterval is how often the connection limit is recomputed in any case.
const filesInterval = 30 * time.Second
