//go:build e2e

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A follower with a full disk leaves the ISR long before replica.lag.time.max.ms, so producers continue. The cluster
// overview names the broker, which rejoins the ISR once it has space.
func TestFullFollowerLeavesISR(t *testing.T) {
	t.Parallel()
	c := startClusterOnDisk(t, "replica.lag.time.max.ms=3600000")
	cl := c.client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	createReplicated(t, adm, 1, "orders")
	sync := func() []int32 {
		m, err := adm.Metadata(within(t, testTimeout), "orders")
		if err != nil {
			t.Fatal(err)
		}
		return m.Topics["orders"].Partitions[0].ISR
	}
	m, err := adm.Metadata(within(t, testTimeout), "orders")
	if err != nil {
		t.Fatal(err)
	}
	i := int(m.Topics["orders"].Partitions[0].Leader) % 3 // a follower
	disk, own := failpoints(t, healthy)
	c.brokers[i].stop()
	c.brokers[i] = startWith(t, broker.Options{Failpoints: own}, c.dirs[i], c.sets[i]...)
	disk.recv()
	testenv.Eventually(t, "in sync", func() bool { return len(sync()) == 3 })
	disk.send("delay=0s full=true skew=0s")
	disk.recv()
	large := kgo.SliceRecord(make([]byte, 900_000))
	testenv.Eventually(t, "out of sync with a full disk", func() bool { // it still has some preallocated space
		if err := cl.ProduceSync(within(t, testTimeout), large).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return !slices.Contains(sync(), int32(i+1))
	})
	remarks := func() string {
		o, err := connect(t, c.brokers[(i+1)%3].addr).Overview(within(t, testTimeout))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(o.Remarks, "\n")
	}
	full := fmt.Sprintf("The disk of broker %d is full", i+1) // the host's disk may cause "more than 85% full" at any time
	if text := remarks(); !strings.Contains(text, full) {
		t.Errorf("the overview lacks %q: %s", full, text)
	}
	disk.send(healthy)
	disk.recv()
	testenv.Eventually(t, "in sync again", func() bool { return len(sync()) == 3 })
	testenv.Eventually(t, "the overview no longer reports a full disk", func() bool { return !strings.Contains(remarks(), full) })
}
