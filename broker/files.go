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

// connections has the door keep to the settings as they are now, and sees to it that connections leave descriptors for the logs: a log that finds none
// cannot begin a segment. The soft limit of open files is at the hard one already, for Go's runtime raises it when the program starts.
type connections struct {
	live   *config.Live
	server *listen.Server
	quotas *quota.Manager
	logger *slog.Logger
	most   int // that the memory limit allows

	setting sync.Mutex // held by limit
	cut     bool       // and said so
	capped  bool       // by most, and said so
}

// leastFiles is what connections leave free at least, for segments that begin, folders that are synced, and probes.
const leastFiles = 64

// connectionRoom is how many connections there may be where open files, conns of them connections, are open and at most limit can be. A
// quarter of what the logs have not taken is left to them.
func connectionRoom(limit uint64, open, conns int) int {
	room := int(min(limit, 1<<30)) - (open - conns)
	return max(room-max(room/4, leastFiles), 1)
}

// room cuts the setting max.connections to what the limit of open files leaves room for, and says so. Callers hold setting.
func (c *connections) room(setting, conns int) int {
	var limit unix.Rlimit
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil || unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return setting // it is not known
	}
	room := connectionRoom(limit.Cur, len(list)-1, conns) // the list itself was one
	if room >= setting {
		c.cut = false
		return setting
	}
	if !c.cut {
		c.logger.Warn("the limit of open files leaves room for fewer connections than max.connections; raise it (ulimit -n, LimitNOFILE=)",
			"open_files", limit.Cur, "max.connections", setting, "taken", room)
	}
	c.cut = true
	return room
}

// affordable cuts the setting max.connections to what the memory limit allows, and says so. Callers hold setting.
func (c *connections) affordable(setting int) int {
	if setting > c.most && !c.capped {
		c.logger.Info("the memory limit allows fewer connections than max.connections", "max.connections", setting, "allowed", c.most)
	}
	c.capped = setting > c.most
	return min(setting, c.most)
}

// limit works out the limits anew.
func (c *connections) limit() {
	c.setting.Lock()
	defer c.setting.Unlock()
	v := c.live.View()
	perIP, _ := config.PerIP(v.Value("max.connections.per.ip.overrides").Items) // checked before it was set
	c.server.SetLimits(listen.Limits{
		Conns: c.room(c.affordable(v.Int("max.connections")), c.server.Conns()) + socketPlaces, ConnsPerIP: v.Int("max.connections.per.ip"), PerIP: perIP,
		Delay: func(ip string) time.Duration { return c.quotas.Connect(time.Now(), ip) },
	})
}

// filesInterval is how often the room for connections is worked out anew: logs take files as they grow.
const filesInterval = 30 * time.Second
