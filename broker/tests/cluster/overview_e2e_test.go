//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

// Two of three broker processes are stopped but still accept connections. The overview comes from the remaining one,
// whichever broker the client tries first.
func TestOverviewWithUnresponsiveBrokers(t *testing.T) {
	t.Parallel()
	members := child.NewCluster(freeport.Find(t, 6))
	clients := members.Clients()
	var all []*harness.Process
	for _, m := range members {
		all = append(all, harness.SpawnCommand(t, harness.BrokerCommand(t, testenv.MemDir(t), m.Settings(members.Peers()...)...)))
	}
	for _, p := range all {
		p.WaitReady()
	}
	a, err := admin.Connect(admin.Options{Brokers: clients, Timeout: harness.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	testenv.Eventually(t, "all brokers are voters", func() bool {
		o, err := a.Overview(t.Context())
		return err == nil && len(o.Brokers) == 3 && !slices.ContainsFunc(o.Brokers, func(b admin.Node) bool { return !b.Votes })
	})
	for _, p := range all[1:] {
		p.Freeze()
	}
	if rows, err := a.Brokers(t.Context()); err != nil || len(rows) == 0 {
		t.Errorf("list the brokers: %v, %v", rows, err)
	}
	testenv.Eventually(t, "the overview names the unresponsive brokers", func() bool {
		o, err := a.Overview(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Join(o.Remarks, "\n")
		if o.Brokers[1].State == "here" && !strings.Contains(text, "Broker 2 did not respond at "+clients[1]) {
			t.Errorf("broker 2 is listed as up without a warning: %s", text)
		}
		return strings.Contains(text, "The cluster has no active controller") && strings.Contains(text, "Restart broker 2 and broker 3")
	})
}
