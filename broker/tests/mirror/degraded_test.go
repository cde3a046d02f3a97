package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startFragileSource starts a source whose topics have one record, and fall below min ISR when its third broker stops.
func startFragileSource(t *testing.T, topics ...string) (c *harness.Cluster, a, b *site) {
	t.Parallel()
	c = harness.NewCluster(t, harness.MemDir).StartAll()
	a, b = newSite(t, c.Brokers[0].Endpoint, c.Brokers[1].Endpoint), startSite(t)
	a.create(map[string]string{"min.insync.replicas": "2"}, topics...)
	for _, topic := range topics {
		harness.Reassign(t, a.adm, topic, 1, 3)
		// If broker 3 led, it could stop before its successor knew that the record is committed.
		testenv.Eventually(t, "broker 1 leads", func() bool {
			_, _ = a.adm.ElectLeaders(a.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}) // The next attempt repeats it.
			m, err := a.adm.Metadata(a.ctx, topic)
			return err == nil && m.Topics[topic].Partitions[0].Leader == 1
		})
		a.write(topic, "committed")
	}
	return c, a, b
}

func (s *site) writeToLeader(topic, value string) {
	s.send(s.client(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())), topic, value)
}

func only(topic string) admin.MirrorOptions { return admin.MirrorOptions{Topics: []string{topic}} }

func TestRecordsAboveTheHighWatermark(t *testing.T) {
	c, a, b := startFragileSource(t, "planned", "forced")
	c.Brokers[2].Stop()
	a.writeToLeader("planned", "waiting")
	a.writeToLeader("forced", "waiting")
	const stuck = "/uncommitted: offsets 1 to 1"
	_, err := b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Rehearse: true})
	wantError(t, err, stuck)
	_, err = b.Cutover(b.ctx, a.Client, only("planned"))
	wantError(t, err, stuck)
	b.wantFenced("planned")
	_, err = b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Force: true, Topics: []string{"forced"}})
	wantError(t, err, stuck)
	b.write("forced", "open")
	_, err = b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{})
	wantError(t, err, "planned-0"+stuck)
	wantError(t, err, "forced-0"+stuck)

	c.Start(2)
	testenv.Eventually(t, "the source commits the record", func() bool { return len(a.committed("planned")) == 2 })
	_, err = b.Cutover(b.ctx, a.Client, only("planned"))
	b.must(err)
	b.want("planned", "committed waiting")
}

func TestStoppedBrokerNeedsNoWaiver(t *testing.T) {
	c, a, b := startFragileSource(t, "cut", "switched")
	a.commit("g", "cut", 1)
	c.Brokers[2].Stop()
	_, err := b.Cutover(b.ctx, a.Client, only("cut"))
	b.must(err)
	_, err = b.SwitchMirror(b.ctx, a.Client, only("switched"))
	b.must(err)
	b.want("cut", "committed")
	b.want("switched", "committed")
	a.wantFenced("switched")
}

func TestWritesAfterTheVerification(t *testing.T) {
	c, a, b := startFragileSource(t, "t")
	_, err := b.Cutover(b.ctx, a.Client, beforeOpening(func() {
		a.create(nil, "new")
		a.write("new", "late")
		c.Brokers[2].Stop()
		a.writeToLeader("t", "late")
	}))
	wantError(t, err, "lacks new-0 from offset 0, t-0 from offset 1")
}

func TestCommittedTransactionWithoutItsMarker(t *testing.T) {
	c, a, b := startFragileSource(t, "t")
	producer := a.client(kgo.TransactionalID("billing"), kgo.TransactionTimeout(harness.Forever))
	a.must(producer.BeginTransaction())
	a.send(producer, "t", "paid")
	b.catchUp(a)
	c.Brokers[2].Stop()
	ended := make(chan error, 1)
	go func() { ended <- producer.EndTransaction(a.ctx, kgo.TryCommit) }()
	impatient, err := admin.Connect(admin.Options{Brokers: a.addrs, Timeout: 2 * time.Second})
	a.must(err)
	defer impatient.Close()
	testenv.Eventually(t, "verification names the transaction", func() bool {
		_, err := b.VerifyMirror(b.ctx, impatient, admin.MirrorOptions{})
		return strings.Contains(fmt.Sprint(err), "t-0/markers: the source has committed a transaction of billing")
	})
	c.Start(2)
	a.must(<-ended)
	b.takeOver(a)
	b.want("t", "committed paid")
}

func TestOfflineCoordinatorHidesGroups(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, append([]string{"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3"}, openACLs...)...).StartAll()
	a, b := newSite(t, c.Brokers[0].Endpoint, c.Brokers[1].Endpoint), startSite(t)
	a.create(nil, "t")
	a.commit("g", "t", 0)
	c.Brokers[2].Stop()
	impatient, err := admin.Connect(admin.Options{Brokers: a.addrs, Timeout: 2 * time.Second})
	a.must(err)
	defer impatient.Close()
	for _, evidence := range []string{"__consumer_offsets-", "find the leaders"} {
		testenv.Eventually(t, "verification names the coordinator", func() bool {
			checks, _ := b.VerifyMirror(b.ctx, impatient, only("t"))
			return strings.Contains(fmt.Sprint(checks), "differs a coordinator is offline, so the listings may be incomplete: source: "+evidence)
		})
		a.hide("TOPIC", "__consumer_offsets")
	}
}

// No broker lists the transactions of an offline coordinator, so pending offsets may be committed ones.
func TestOfflineCoordinatorHidesCommits(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=3").StartAll()
	a, b := newSite(t, c.Brokers[0].Endpoint, c.Brokers[1].Endpoint), startSite(t)
	a.create(nil, "t")
	a.commit("g", "t", 0)
	a.commit("idle", "t", 0)
	b.catchUp(a)
	a.beginCommit("g", "t")
	c.Brokers[2].Stop()
	var table string
	testenv.Eventually(t, "verification names the group", func() bool {
		checks, _ := b.VerifyMirror(b.ctx, a.Client, only("t"))
		table = fmt.Sprint(checks)
		return strings.Contains(table, "g/markers ? ? differs its offsets wait for a marker, so it might process records twice: a coordinator is offline")
	})
	if strings.Contains(table, "idle/markers") {
		t.Errorf("a group without pending offsets is named: %s", table)
	}
}
