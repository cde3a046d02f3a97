package broker

import (
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/quota"
	"golang.org/x/sys/unix"
)

// connections applies the current connection limits to the server. It leaves file descriptors for the logs, which
// cannot roll a segment without one. The Go runtime has already raised the soft open-file limit to the hard one.
type connections struct {
	live   *config.Live
	server *listen.Server
	quotas *quota.Manager
	logger *slog.Logger
	most   int // allowed by the memory limit

	setting sync.Mutex // held by limit
	cut     bool       // already logged
	capped  bool       // already logged
}

// minFreeFiles is the minimum of descriptors kept for new segments, directory syncs and probes.
const leastFiles = 64

// allowedConnections returns how many connections fit under the open-file limit, given open descriptors of which conns
// are connections. It keeps a quarter of the remainder for the logs.
func connectionRoom(limit uint64, open, conns int) int {
	room := int(min(limit, 1<<30)) - (open - conns)
	return max(room-max(room/4, leastFiles), 1)
}

// capByFiles lowers max.connections to what the open-file limit allows, and logs that. The caller holds mu.
func (c *connections) room(setting, conns int) int {
	var limit unix.Rlimit
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil || unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return setting // the limit is unknown
	}
	room := connectionRoom(limit.Cur, len(list)-1, conns) // ReadDir used one
	if room >= setting {
		c.cut = false
		return setting
	}
	if !c.cut {
		c.logger.Warn("the open-file limit allows fewer connections than max.connections; raise it (ulimit -n, LimitNOFILE=)",
			"open_files", limit.Cur, "max.connections", setting, "taken", room)
	}
	c.cut = true
	return room
}

// capByMemory lowers max.connections to what the memory limit allows, and logs that. The caller holds mu.
func (c *connections) affordable(setting int) int {
	if setting > c.most && !c.capped {
		c.logger.Info("the memory limit allows fewer connections than max.connections", "max.connections", setting, "allowed", c.most)
	}
	c.capped = setting > c.most
	return min(setting, c.most)
}

// limit recomputes and applies the limits.
func (c *connections) limit() {
	c.setting.Lock()
	defer c.setting.Unlock()
	v := c.live.View()
	perIP, _ := config.PerIP(v.Value("max.connections.per.ip.overrides").Items) // validated when it was set
	c.server.SetLimits(listen.Limits{
		Conns: c.room(c.affordable(v.Int("max.connections")), c.server.Conns()) + socketPlaces, ConnsPerIP: v.Int("max.connections.per.ip"), PerIP: perIP,
		Delay: func(ip string) time.Duration { return c.quotas.Connect(time.Now(), ip) },
	})
}

// filesInterval is how often the connection limit is recomputed, because logs open more files as they grow.
const filesInterval = 30 * time.Second
