//go:build e2e

package durability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A follower with a full disk leaves the ISR long before replica.lag.time.max.ms, so producers continue. The cluster
// overview names the broker, which rejoins the ISR once it has space.
func TestFullFollowerLeavesISR(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterOnDisk(t, "replica.lag.time.max.ms=3600000")
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	sync := func() []int32 {
		m, err := adm.Metadata(harness.Context(t), "orders")
		if err != nil {
			t.Fatal(err)
		}
		return m.Topics["orders"].Partitions[0].ISR
	}
	m, err := adm.Metadata(harness.Context(t), "orders")
	if err != nil {
		t.Fatal(err)
	}
	i := int(m.Topics["orders"].Partitions[0].Leader) % 3 // a follower
	disk, own := harness.NewFailpoints(t, harness.NoFault)
	c.Brokers[i].Stop()
	c.Brokers[i] = harness.StartWith(t, broker.Options{Failpoints: own}, c.Dirs[i], c.Settings[i]...)
	disk.Recv()
	testenv.Eventually(t, "in sync", func() bool { return len(sync()) == 3 })
	disk.Send("delay=0s full=true skew=0s")
	disk.Recv()
	large := kgo.SliceRecord(make([]byte, 900_000))
	testenv.Eventually(t, "out of sync with a full disk", func() bool { // it still has some preallocated space
		if err := cl.ProduceSync(harness.Context(t), large).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return !slices.Contains(sync(), int32(i+1))
	})
	remarks := func() string {
		o, err := harness.Connect(t, c.Brokers[(i+1)%3].Endpoint).Overview(harness.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(o.Remarks, "\n")
	}
	full := fmt.Sprintf("The disk of broker %d is full", i+1) // the host's disk may cause "more than 85% full" at any time
	if text := remarks(); !strings.Contains(text, full) {
		t.Errorf("the overview lacks %q: %s", full, text)
	}
	disk.Send(harness.NoFault)
	disk.Recv()
	testenv.Eventually(t, "in sync again", func() bool { return len(sync()) == 3 })
	testenv.Eventually(t, "the overview no longer reports a full disk", func() bool { return !strings.Contains(remarks(), full) })
}
