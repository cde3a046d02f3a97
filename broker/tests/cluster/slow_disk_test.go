package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// While a disk is paused, its broker alone reports the committed batches that it has not flushed: as the leader of one
// partition, and as a follower of the others.
func TestMetricsShowAPausedDisk(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, "autopilot.mode=off", harness.AnyHTTP)
	disks := make([]*harness.FaultInjector, 3)
	for i := range disks {
		disks[i], c.Failpoints[i] = harness.NewFailpoints(t, harness.NoFault)
	}
	c.StartAll()
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	harness.AwaitFullISR(t, adm, "orders")
	produce := func() {
		t.Helper()
		if err := cl.ProduceSync(harness.Context(t), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}, &kgo.Record{Partition: 2}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	// lagging returns a broker's series that are above 0.
	series := regexp.MustCompile(`(?m)^streambus_(\w*unflushed_committed_\S+) \S*[1-9]`)
	lagging := func(broker int32) (names []string) {
		_, metrics := harness.HTTPGet(t, c.Brokers[broker].HTTPAddr(), "/metrics")
		for _, m := range series.FindAllStringSubmatch(metrics, -1) {
			names = append(names, m[1])
		}
		return names
	}
	produce()

	paused := harness.AwaitController(t, cl) % 3
	disks[paused].Recv() // the response to NoFault
	disks[paused].Send("delay=1h full=false skew=0s")
	disks[paused].Recv()
	t.Cleanup(func() { disks[paused].Send(harness.NoFault) }) // A broker cannot stop while its disk is paused.
	produce()
	var want []string
	for _, unit := range []string{"bytes", "seconds"} {
		for p := range 3 {
			want = append(want, fmt.Sprintf(`partition_unflushed_committed_%s{partition="%d",topic="orders"}`, unit, p))
		}
	}
	want = append(want, "unflushed_committed_bytes", "unflushed_committed_seconds")
	testenv.Eventually(t, "only the paused broker reports "+strings.Join(want, ", "), func() bool {
		return slices.Equal(lagging(paused), want) && lagging((paused+1)%3) == nil && lagging((paused+2)%3) == nil
	})

	disks[paused].Send(harness.NoFault)
	testenv.Eventually(t, "the broker has flushed everything", func() bool { return lagging(paused) == nil })
}
