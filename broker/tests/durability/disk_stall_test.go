package durability

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// When a broker's disk stalls, its partitions fail over and producers continue. The broker rejoins when the disk
// recovers.
func TestDiskStallFailsOver(t *testing.T) {
	t.Parallel()
	for name, controls := range map[string]bool{"a follower of the controller": false, "the controller": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, harness.MemDir, "leader.imbalance.check.interval.seconds=1")
			disks := make([]*harness.FaultInjector, 3)
			for i := range disks {
				disks[i], c.Failpoints[i] = harness.NewFailpoints(t, harness.NoFault)
			}
			c.StartAll()
			ctx := harness.Within(t, 2*harness.Timeout)
			shortTimeout := kgo.RequestTimeoutOverhead(10 * time.Second) // to detect the stall
			cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), shortTimeout)
			adm := kadm.NewClient(cl)
			harness.CreateReplicated(t, adm, 3, "orders")
			var i int
			leads := func() (n int) {
				m, err := adm.Metadata(ctx, "orders")
				if err != nil {
					t.Fatal(err)
				}
				for _, p := range m.Topics["orders"].Partitions {
					if p.Leader == int32(i+1) {
						n++
					}
				}
				return n
			}
			testenv.Eventually(t, "the broker leads a partition", func() bool {
				harness.AwaitFullISR(t, adm, "orders")
				i = int(harness.AwaitController(t, cl)) - 1
				if !controls {
					i = (i + 1) % 3
				}
				return leads() > 0
			})
			disk := disks[i]
			disk.Recv()
			disk.Send("delay=10m full=false skew=0s")
			disk.Recv()
			created := make(chan error, 1)
			if controls { // the broker starts applying this before it notices the stall
				go func() {
					topic := kmsg.NewCreateTopicsRequestTopic()
					topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "late", 1, 3
					req := kmsg.NewPtrCreateTopicsRequest()
					req.Topics = append(req.Topics, topic)
					_, err := cl.SeedBrokers()[i].Request(ctx, req)
					created <- err
				}()
			} else {
				created <- nil
			}
			for leads() > 0 { // its next write stalls
				if err := cl.ProduceSync(ctx, kgo.StringRecord("x"), kgo.StringRecord("y"), kgo.StringRecord("z")).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			if err := cl.ProduceSync(ctx, kgo.StringRecord("x"), kgo.StringRecord("y"), kgo.StringRecord("z")).FirstErr(); err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "the overview through the stalled broker is current", func() bool {
				o, err := harness.Connect(t, c.Brokers[i].Endpoint).Overview(ctx)
				return err == nil && strings.HasPrefix(strings.Join(o.Remarks, "\n"), fmt.Sprintf("Broker %d is down", i+1))
			})
			// librdkafka asks only the broker that it is connected to, for as long as that responds.
			testenv.Eventually(t, "the stalled broker makes clients ask another for metadata", func() bool {
				_, err := cl.SeedBrokers()[i].Request(ctx, kmsg.NewPtrMetadataRequest())
				return err != nil && ctx.Err() == nil
			})
			// The broker's own metadata also waits for the disk. The controller tells it of the new leaders shortly
			// after the election.
			testenv.Eventually(t, "the stalled broker no longer names itself as a leader", func() bool {
				output, err := cl.SeedBrokers()[i].RetriableRequest(ctx, kmsg.NewPtrMetadataRequest())
				return err == nil && ledIn(output, i+1) == 0
			})
			if err := <-created; err != nil {
				t.Errorf("CreateTopics gets no response: %v", err)
			}
			disk.Send(harness.NoFault)
			disk.Recv()
			testenv.Eventually(t, "the broker leads again", func() bool { return leads() > 0 })
		})
	}
}

// stalledMetric matches a stall of 5 s or more.
var stalledMetric = regexp.MustCompile(`(?m)^streambus_disk_unanswered_seconds ([5-9]|\d\d)`)

// A standalone broker cannot fail over, so its log, /readyz and a metric explain why clients wait.
func TestDiskStallOnStandaloneBroker(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	disk, own := harness.NewFailpoints(t, harness.NoFault)
	b := harness.StartWith(t, broker.Options{Failpoints: own}, harness.MemDir(t), harness.AnyHTTP)
	disk.Recv()
	cl := b.Client(kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation())
	if err := cl.ProduceSync(harness.Context(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	disk.Send("delay=10m full=false skew=0s")
	disk.Recv()
	written := make(chan error, 1)
	cl.Produce(harness.Within(t, harness.Forever), kgo.StringRecord("y"), func(_ *kgo.Record, err error) { written <- err })
	testenv.Eventually(t, "the stall is reported", func() bool {
		code, body := harness.HTTPGet(t, b.HTTPAddr(), "/readyz")
		return code == 200 && strings.Contains(body, "disk_hangs") && strings.Contains(b.Logs.String(), "disk is stalled")
	})
	if _, text := harness.HTTPGet(t, b.HTTPAddr(), "/metrics"); !stalledMetric.MatchString(text) {
		t.Error("streambus_disk_unanswered_seconds does not show the stall")
	}
	disk.Send(harness.NoFault)
	disk.Recv()
	if err := <-written; err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "the recovery is reported", func() bool {
		_, body := harness.HTTPGet(t, b.HTTPAddr(), "/readyz")
		return !strings.Contains(body, "disk_hangs") && strings.Contains(b.Logs.String(), "disk is responsive again")
	})
}

// ledIn counts the partitions that a broker leads in a Metadata response.
func ledIn(m kmsg.Response, broker int) (n int) {
	for _, t := range m.(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			if p.Leader == int32(broker) {
				n++
			}
		}
	}
	return n
}
