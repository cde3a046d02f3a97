package runner

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// The drain converges when the consumers catch up, even while end offsets are unavailable.
func TestConvergesWithoutKnowingTheEnds(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		var silent, unknown atomic.Bool
		c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			if !silent.Load() {
				return nil, nil, false
			}
			// a long poll, or the client would spin and stop the clock
			c.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
			return r.ResponseKind(), nil, true
		})
		c.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			req := r.(*kmsg.ListOffsetsRequest)
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			for _, t := range req.Topics {
				rt := kmsg.NewListOffsetsResponseTopic()
				rt.Topic = t.Topic
				for _, p := range t.Partitions {
					rp := kmsg.NewListOffsetsResponseTopicPartition()
					rp.Partition, rp.ErrorCode = p.Partition, kerr.LeaderNotAvailable.Code
					rt.Partitions = append(rt.Partitions, rp)
				}
				resp.Topics = append(resp.Topics, rt)
			}
			return resp, nil, unknown.Load()
		})
		d := &during{ctx: t.Context(), after: 1200 * time.Millisecond, happens: func() {
			silent.Store(true)
			unknown.Store(true)
			_ = pace.Sleep(t.Context(), 3*time.Second)
			silent.Store(false)
		}}
		res := Run(t.Context(), load(withGroup(1), func(sc *plan.Scenario) { sc.Drain = 30 * time.Second }),
			options(c, Options{Note: t.Logf, Sink: d, Progress: func(s report.Snapshot) {
				if s.Phase == "verifying" {
					unknown.Store(false)
				}
			}}))
		d.wg.Wait()
		if d := res.Scenarios[0].Drain; !d.Converged {
			t.Errorf("drain %+v: want it to converge", d)
		}
	})
}
