package runner

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A throttle time reaches the threshold, the note and the plot of its own side, also through a merge.
func TestThrottlingIsReported(t *testing.T) {
	t.Parallel()
	for name, segments := range map[string]int{"one generator": 0, "two segments": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				var produced, throttled atomic.Int64
				c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
					c.KeepControl()
					produced.Add(1)
					return nil, nil, false
				})
				c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
					c.KeepControl()
					if produced.Load() < 30 || throttled.Add(1) > 1 {
						return nil, nil, false
					}
					resp := r.ResponseKind().(*kmsg.FetchResponse)
					resp.ThrottleMillis = 300
					return resp, nil, true
				})
				p := load(withGroup(2), func(sc *plan.Scenario) {
					sc.Thresholds = []plan.Threshold{
						{Expr: "produce", Metric: "produce.throttle_time", Stat: "max", Op: "<=", Value: 0},
						{Expr: "consume", Metric: "consume.throttle_time", Stat: "max", Op: "<=", Value: 0},
					}
				})
				var res *report.Results
				if segments > 0 {
					res = inSegments(t, options(c, Options{}), p, segments)
				} else {
					res = run(t, c, p)
				}
				expect(t, res, plan.ExitThreshold)
				sc := res.Scenarios[0]
				if !sc.Thresholds[0].Pass || sc.Thresholds[1].Value != float64(300*time.Millisecond) {
					t.Errorf("thresholds %+v: want 0 and 300 ms", sc.Thresholds)
				}
				if notes := strings.Join(sc.Notes, "\n"); !strings.Contains(notes, "throttled the consumers") ||
					strings.Contains(notes, "throttled the producers") {
					t.Errorf("notes:\n%s", notes)
				}
				var page bytes.Buffer
				if err := output.WritePage(&page, res); err != nil || !strings.Contains(page.String(), `data-plot="throttle"`) {
					t.Errorf("the page has no plot of throttling (%v)", err)
				}
			})
		})
	}
}
