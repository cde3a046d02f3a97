package runner

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// refuseAfter makes the broker answer each produce request with a storage error from the given time on.
func refuseAfter(b fakeBroker, after time.Duration) {
	from := time.Now().Add(after)
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		request := r.(*kmsg.ProduceRequest)
		response := request.ResponseKind().(*kmsg.ProduceResponse)
		for _, t := range request.Topics {
			topic := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions,
					kmsg.ProduceResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.KafkaStorageError.Code})
			}
			response.Topics = append(response.Topics, topic)
		}
		return response, nil, time.Now().After(from)
	})
}

func TestAFullDiskEndsTheRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		free    int64
		refuses bool
		code    plan.ExitCode
	}{
		"full":                     {64 << 20, true, plan.ExitInvalid},
		"nearly full, but in use":  {64 << 20, false, plan.ExitPass},
		"refusing with space left": {1 << 30, true, plan.ExitThreshold},
	} {
		p := scripted(t, `produce("t"), rate = 10, duration = "10s", drain = "2s"`, plan.Defaults{})
		p.Scenarios = append(p.Scenarios, p.Scenarios[0])
		if c.code == plan.ExitThreshold {
			p.Scenarios = p.Scenarios[:1]
		}
		bubble(t, func(t *testing.T) {
			b, notes := fake(t), ""
			if c.refuses {
				refuseAfter(b, 2*time.Second)
			}
			res := Run(t.Context(), p, options(b, Options{
				FreeSpace: func() (int64, string, error) { return c.free, "/data", nil },
				Note:      func(format string, a ...any) { notes += fmt.Sprintf(format, a...) },
			}))
			expect(t, res, c.code)
			ended, reasons := c.code == plan.ExitInvalid, fmt.Sprint(res.Verdict.Reasons)
			if (strings.Count(notes, "disk is full") == 1) != ended || strings.Contains(reasons, "64.0 MiB left in /data") != ended {
				t.Errorf("%s: notes %q, reasons %s", name, notes, reasons)
			}
			if ended && (len(res.Scenarios) != 1 || res.Scenarios[0].Totals.Offered > 50 || strings.Contains(reasons, "signal")) {
				t.Errorf("%d scenarios, %d records, reasons %s", len(res.Scenarios), res.Scenarios[0].Totals.Offered, reasons)
			}
		})
	}
}

func TestABrokerThatExitsOnAFullDiskIsExplained(t *testing.T) {
	t.Parallel()
	for free, full := range map[int64]bool{0: true, 1 << 30: false} {
		p := scripted(t, `produce("t"), rate = 10, duration = "10s"`, plan.Defaults{})
		bubble(t, func(t *testing.T) {
			dead := make(chan struct{})
			time.AfterFunc(3*time.Second, func() { close(dead) })
			res := Run(t.Context(), p, options(fake(t), Options{
				Dead: dead, FreeSpace: func() (int64, string, error) { return free, "/data", nil },
			}))
			expect(t, res, plan.ExitUnreachable)
			if reasons := fmt.Sprint(res.Verdict.Reasons); strings.Contains(reasons, "disk is full") != full {
				t.Errorf("with %d bytes free, the reasons are %s", free, reasons)
			}
		})
	}
}
