package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// roles counts the partitions of the topic "orders" that a broker leads, and those in whose ISR it is.
func roles(t *testing.T, adm *kadm.Client, id int32) (leads, inSync int) {
	m, err := adm.Metadata(harness.Context(t), "orders")
	if err != nil || len(m.Topics["orders"].Partitions) == 0 {
		return -1, -1
	}
	for _, p := range m.Topics["orders"].Partitions {
		if p.Leader == id {
			leads++
		}
		if slices.Contains(p.ISR, id) {
			inSync++
		}
	}
	return leads, inSync
}

// An operator demotes the controller. Every status names that, and it survives a restart. The broker stands in for one that
// fails, and no record is lost.
func TestDemoteAndPromote(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "leader.imbalance.check.interval.seconds=1", "min.insync.replicas=2", harness.AnyHTTP)
	ctx := harness.Within(t, 2*harness.Timeout)
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	harness.AwaitFullISR(t, adm, "orders")
	id, written := harness.AwaitController(t, cl), int64(0)
	other := id%3 + 1
	operator := harness.Connect(t, c.Brokers[other%3].Endpoint)
	await := func(what string, done func(leads, inSync int) bool) {
		t.Helper()
		testenv.Eventually(t, what, func() bool { return done(roles(t, adm, id)) })
		if err := cl.ProduceSync(ctx, kgo.StringRecord("x"), kgo.StringRecord("y"), kgo.StringRecord("z")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		written += 3
	}
	spared := func(leads, inSync int) bool { return leads == 0 && inSync == 0 }

	if _, err := operator.Demote(ctx, id); err != nil {
		t.Fatal(err)
	}
	await("the broker is spared", spared)
	testenv.Eventually(t, "another broker is the controller", func() bool { return harness.AwaitController(t, cl) != id })
	testenv.Eventually(t, "a topic that needs all brokers is created", func() bool { // its ISR does not stay full
		_, err := adm.CreateTopic(ctx, 1, 3, nil, "needs-all-brokers")
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	})
	testenv.Eventually(t, "the overview names the demotion, and can-stop counts on the broker", func() bool {
		o, err := operator.Overview(ctx)
		remarks, unsafe := strings.Join(o.Remarks, "\n"), operator.CanStop(ctx, other, admin.StopOptions{})
		return err == nil && o.Brokers[id-1].Demoted && strings.Contains(remarks, "an operator has demoted") && !strings.Contains(remarks, "cordon") &&
			unsafe == nil
	})

	c.Brokers[id-1].Stop()
	await("the broker is down", spared)
	c.Start(int(id - 1))
	testenv.Eventually(t, "the restarted broker is ready and demoted", func() bool {
		code, body := harness.HTTPGet(t, c.Brokers[id-1].HTTPAddr(), "/readyz")
		_, metrics := harness.HTTPGet(t, c.Brokers[id-1].HTTPAddr(), "/metrics")
		return code == 200 && strings.Contains(body, `"demoted"`) && strings.Contains(metrics, "\nstreambus_demoted 1")
	})

	c.Brokers[other-1].Stop()
	await("the broker stands in", func(leads, inSync int) bool { return leads == 0 && inSync == 3 })
	c.Start(int(other - 1))
	await("the broker is spared again", spared)

	if _, err := operator.Promote(ctx, id); err != nil {
		t.Fatal(err)
	}
	await("the broker leads again", func(leads, inSync int) bool { return leads > 0 && inSync == 3 })
	testenv.Eventually(t, "each record is there once", func() bool {
		ends, _ := adm.ListEndOffsets(ctx, "orders")
		var sum int64
		ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
		return sum == written
	})
}

// The controller demotes a broker whose disk is slow, although that is too slow to drain its partitions for a transfer,
// and promotes it when the disk has recovered.
func TestSlowDiskIsDemoted(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, "leader.imbalance.check.interval.seconds=1", "broker.session.timeout.ms=1000")
	disks := make([]*harness.FaultInjector, 3)
	for i := range disks {
		disks[i], c.Failpoints[i] = harness.NewFailpoints(t, harness.NoFault)
	}
	c.StartAll()
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	harness.AwaitFullISR(t, adm, "orders")
	id := harness.AwaitController(t, cl)%3 + 1
	underLoad := func(what string, done func(leads, inSync int) bool) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			cl.TryProduce(t.Context(), kgo.StringRecord("x"), nil)
			return done(roles(t, adm, id))
		})
	}
	disks[id-1].Send("delay=150ms full=false skew=0s")
	underLoad("the slow broker is demoted", func(leads, inSync int) bool {
		return leads == 0 && inSync == 0 && slices.ContainsFunc(c.Brokers, func(b *harness.Broker) bool {
			return strings.Contains(b.Logs.String(), "demoted broker: its disk is slow") &&
				strings.Contains(b.Logs.String(), "broker demoted by the autopilot")
		})
	})
	if !testenv.Nightly() { // the promotion takes 20 session timeouts
		return
	}
	disks[id-1].Send(harness.NoFault)
	underLoad("the broker leads again", func(leads, inSync int) bool { return leads > 0 && inSync == 3 })
}
