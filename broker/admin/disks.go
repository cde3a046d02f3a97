package admin

import (
	"context"
	"strconv"
	"sync"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	cordonKey  = "cordoned.log.dirs"
	reserveKey = "log.reserve.bytes"
)

// diskReport is what a broker says about its data directories.
type diskReport struct {
	total, used int64 // bytes of their file systems; 0 if unknown
	full        bool
	cordoned    bool
	sizes       map[partitionKey]int64
}

// describeDisk asks a broker for the sizes of these replicas (nil: all), and for its disk usage. A broker that refuses
// reports nothing.
func describeDisk(ctx context.Context, broker kmsg.Requestor, of []kmsg.DescribeLogDirsRequestTopic) (d diskReport, err error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = of
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return d, err
	}
	d.sizes, d.cordoned = map[partitionKey]int64{}, len(resp.Dirs) > 0
	for _, dir := range resp.Dirs {
		if dir.TotalBytes > 0 {
			d.total, d.used = d.total+dir.TotalBytes, d.used+dir.TotalBytes-dir.UsableBytes
		}
		d.full, d.cordoned = d.full || dir.UsableBytes == 0, d.cordoned && dir.IsCordoned
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				d.sizes[partitionKey{t.Topic, p.Partition}] = p.Size
			}
		}
	}
	return d, nil
}

// noReplicas makes describeDisk ask for the usage only.
var noReplicas = []kmsg.DescribeLogDirsRequestTopic{}

// percent returns the used share of the disk, or -1.
func (d diskReport) percent() int {
	if d.total <= 0 {
		return -1
	}
	return int(100 - (d.total-d.used)*100/d.total)
}

// other returns the used bytes that the replicas in the report do not account for.
func (d diskReport) other() int64 {
	rest := d.used
	for _, size := range d.sizes {
		rest -= placement.Footprint(size)
	}
	return max(rest, 0)
}

// brokerReport is what a plan needs to know from a broker itself.
type brokerReport struct {
	diskReport
	reserve     int64 // free bytes that replicas cannot use
	maxReplicas int   // 0 if unknown
	streamBus   bool
}

// describeBrokers asks the live brokers for their reports. One that does not respond has none.
func (c *Client) describeBrokers(ctx context.Context, nodes []Node) map[int32]brokerReport {
	ctx, done := c.withTimeout(ctx)
	defer done()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int32]brokerReport{}
	for _, n := range nodes {
		if n.State != "here" {
			continue
		}
		wg.Go(func() {
			if r, err := describeBroker(ctx, retrying{c.kgo.Broker(int(n.ID))}, n.ID); err == nil {
				mu.Lock()
				defer mu.Unlock()
				all[n.ID] = r
			}
		})
	}
	wg.Wait()
	return all
}

func describeBroker(ctx context.Context, broker kmsg.Requestor, id int32) (r brokerReport, err error) {
	if r.diskReport, err = describeDisk(ctx, broker, nil); err != nil {
		return r, err
	}
	settings, err := brokerValues(ctx, broker, id, reserveKey, placement.MaxReplicasKey)
	if n, err := strconv.Atoi(deref(settings[placement.MaxReplicasKey].Value, "")); err == nil {
		r.maxReplicas = max(n, 1) // a broker that allows none has replicas already
	}
	if s, ok := settings[reserveKey]; ok {
		r.streamBus = true
		r.reserve, _ = strconv.ParseInt(deref(s.Value, ""), 10, 64) // the broker has validated it
	}
	return r, err
}

// brokerValues returns some settings of a broker with their documentation, as far as it discloses them.
func brokerValues(ctx context.Context, from kmsg.Requestor, id int32, keys ...string) (map[string]kafka.Config, error) {
	return namedValues(ctx, from, brokerResource(id).Broker, keys...)
}

// namedValues is brokerValues for any resource of the broker type.
func namedValues(ctx context.Context, from kmsg.Requestor, name string, keys ...string) (map[string]kafka.Config, error) {
	all, err := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeBroker, Keys: keys, Documentation: true}.Describe(ctx, from, name)
	if err != nil {
		return nil, err
	}
	values := map[string]kafka.Config{}
	for _, s := range all[name].Configs {
		values[s.Name] = s
	}
	return values, nil
}

// forPlanner describes a broker for package placement.
func (r brokerReport) forPlanner(n Node) placement.Broker {
	return placement.Broker{
		ID: n.ID, Rack: n.Rack, Down: n.State != "here", Cordoned: r.cordoned, Exhausted: r.full,
		Total: r.total, Used: r.used, Reserve: r.reserve, Other: r.other(), MaxReplicas: r.maxReplicas,
	}
}
