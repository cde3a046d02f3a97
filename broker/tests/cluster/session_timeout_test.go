package cluster

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestSessionTimeoutFailsOver makes the leader of a partition vanish as a machine without power does: it announces
// nothing, and no connection to it is refused. Only the session timeout, and for a controller the election timeout, can
// tell the others. Both are those that ship. No acknowledged record is lost or duplicated, and the broker rejoins.
func TestSessionTimeoutFailsOver(t *testing.T) {
	t.Parallel()
	for name, controls := range map[string]bool{"a broker": false, "the controller": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, harness.MemDir,
				"controlled.shutdown.enable=false", "leader.imbalance.check.interval.seconds=1")
			links := make([]*link, 3)
			var servers []string
			for i := range links {
				links[i] = newLink(t, c.Members[i].Peer)
				servers = append(servers, links[i].Addr())
			}
			for i := range links {
				c.Settings[i] = append(c.Settings[i], "advertised.listeners=BROKERS://"+servers[i],
					"controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
			}
			c.StartAll()
			ctx := harness.Context(t)
			cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			adm := kadm.NewClient(cl)
			harness.CreateReplicated(t, adm, 3, "orders")
			const each = 30
			produce := func(from int) {
				t.Helper()
				for n := from; n < from+each; n++ {
					if err := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(n))).FirstErr(); err != nil {
						t.Fatalf("record %d: %v", n, err)
					}
				}
			}
			produce(0)

			var victim int
			testenv.Eventually(t, "the victim leads a partition", func() bool {
				victim = int(harness.AwaitController(t, cl)) - 1
				if !controls {
					victim = (victim + 1) % 3
				}
				return slices.ContainsFunc(harness.AwaitFullISR(t, adm, "orders"),
					func(p kadm.PartitionDetail) bool { return int(p.Leader) == victim+1 })
			})
			links[victim].silent.Store(true)
			c.Brokers[victim].Stop()
			produce(each)
			testenv.Eventually(t, "a controller has logged that the session expired", func() bool {
				logs := c.Brokers[(victim+1)%3].Logs.String() + c.Brokers[(victim+2)%3].Logs.String()
				return regexp.MustCompile(fmt.Sprintf(`its session has expired.* broker=%d`, victim+1)).MatchString(logs)
			})

			links[victim].silent.Store(false)
			c.Start(victim)
			harness.AwaitFullISR(t, adm, "orders")
			seen := map[string]int{}
			for _, value := range harness.ReadValues(t, c.Client(kgo.ConsumeTopics("orders")), 2*each) {
				seen[value]++
			}
			for n := range 2 * each {
				if times := seen[fmt.Sprint(n)]; times != 1 {
					t.Errorf("record %d is there %d times", n, times)
				}
			}
		})
	}
}

// link is a TCP proxy in front of a broker's inter-broker listener. While it is silent it accepts connections, forwards
// nothing and closes nothing.
type link struct {
	*tcpproxy.Proxy
	silent atomic.Bool
}

func newLink(t *testing.T, to string) *link {
	l := &link{}
	gate := tcpproxy.Gate(func() bool { return !l.silent.Load() })
	l.Proxy = tcpproxy.Start(t, tcpproxy.Options{Dial: tcpproxy.To(to), Requests: gate, Responses: gate,
		BeforeClose: func(net.Conn) { // Only a machine that is back resets the connections from before.
			for l.silent.Load() && t.Context().Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
		}})
	return l
}
