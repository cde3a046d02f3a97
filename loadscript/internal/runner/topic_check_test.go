package runner

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

func TestAnUnreadTopicDoesNotPassItsCheck(t *testing.T) {
	t.Parallel()
	const brief, lasting = 10 * time.Second, time.Hour
	moved, denied := kerr.NotLeaderForPartition, kerr.TopicAuthorizationFailed
	for name, c := range map[string]struct {
		request       kmsg.Key
		err           *kerr.Error
		outage        time.Duration
		held, verdict string
		skip          bool
		code          plan.ExitCode
	}{
		"late records that differ": {kmsg.Fetch, moved, brief, "{}", "values are JSON", false, plan.ExitConfig},
		"late records that fit":    {kmsg.Fetch, moved, brief, "text", "", false, plan.ExitPass},
		"late offsets":             {kmsg.ListOffsets, kerr.OffsetNotAvailable, brief, "{}", "values are JSON", false, plan.ExitConfig},
		"no records":               {kmsg.Fetch, moved, lasting, "text", "--prepare-limit", false, plan.ExitConfig},
		"no check":                 {kmsg.Fetch, moved, lasting, "{}", "", true, plan.ExitPass},
		"no permission":            {kmsg.Fetch, denied, lasting, "{}", "needs the Read ACL", false, plan.ExitPass},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := fake(t, kfake.SeedTopics(1, "t"))
				if err := b.client(t).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(c.held)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				const source = `scenario("s", produce("t"), executor = records(3), verify = [])`
				s, err := script.Load(t.Context(), script.Options{Path: "s.star", Source: []byte(source)})
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				b.Fault(kfake.Fault{Keys: []kmsg.Key{c.request}, Err: c.err, Count: 1 << 20,
					When: func(kmsg.Request) bool { return time.Since(start) < c.outage }})
				res := Run(t.Context(), s.Plan, options(b, Options{SkipTopicCheck: c.skip, Prepare: 3 * brief}))
				expect(t, res, c.code)
				sent := b.PartitionInfo("t", 0).HighWatermark > 1
				if sent != (c.code == plan.ExitPass) || !strings.Contains(fmt.Sprint(res.Verdict), c.verdict) {
					t.Errorf("sent records: %t; verdict %v, want %q", sent, res.Verdict, c.verdict)
				}
			})
		})
	}
}

func TestADeniedScenarioDoesNotBlameTheNetwork(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		b := fake(t)
		const source = `scenario("s", produce(topic("t", partitions = 1)), executor = records(3))`
		s, err := script.Load(t.Context(), script.Options{Path: "s.star", Source: []byte(source)})
		if err != nil {
			t.Fatal(err)
		}
		b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed, Count: 1 << 20})
		res := Run(t.Context(), s.Plan, options(b, Options{}))
		expect(t, res, plan.ExitUnreachable)
		if got := res.Scenarios[0].Error; !strings.HasPrefix(got, denied) {
			t.Errorf("the scenario's error is %q", got)
		}
	})
}

// The topic has an offset, but compaction has left only an empty batch there.
func TestAnEmptiedTopicPassesItsCheck(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(1, "t"))
		if err := b.client(t).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("{}")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		const checkedFrom, lengthFrom = 21, 12
		empty := kmsg.RecordBatch{Magic: 2, ProducerID: -1}
		empty.Length = int32(len(empty.AppendTo(nil)) - lengthFrom)
		empty.CRC = int32(crc32.Checksum(empty.AppendTo(nil)[checkedFrom:], crc32.MakeTable(crc32.Castagnoli)))
		b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			req := r.(*kmsg.FetchRequest)
			if len(req.Topics) == 0 || req.Topics[0].Partitions[0].FetchOffset > 0 {
				return nil, nil, false
			}
			p, resp := kmsg.NewFetchResponseTopicPartition(), req.ResponseKind().(*kmsg.FetchResponse)
			p.HighWatermark, p.RecordBatches = 1, empty.AppendTo(nil)
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", TopicID: req.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
			return resp, nil, true
		})
		const source = `scenario("s", produce("t"), executor = records(3), verify = [])`
		s, err := script.Load(t.Context(), script.Options{Path: "s.star", Source: []byte(source)})
		if err != nil {
			t.Fatal(err)
		}
		expect(t, Run(t.Context(), s.Plan, options(b, Options{Prepare: 30 * time.Second})), plan.ExitPass)
	})
}
