package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// BenchmarkLifecycle alternates between a lifecycle of three steps and independent records of the same JSON, at 150,000
// records a second. The generator's CPU time per record limits its rate.
//
//	us/op, plain-us/op   CPU time of this process per record, with and without the lifecycle
//	x-plain              ratio of the rates that these allow; the goal is at least 0.7
func BenchmarkLifecycle(b *testing.B) {
	testenv.Heavy(b)
	const prelude = `
t = topic("t", partitions = 6)
fields = {"id": gen.uuid(), "customer": gen.int(1, 10000), "amount": gen.float(5, 500)}
order, id = gen.entity(fields), gen.shared(gen.uuid())
def event(status, **more):
    return step(status, t, value = dict(order, status = status, at = gen.now()), **more)
scenario("s", %s, duration = "3s", verify = [])`
	c := broker(b)
	cost := func(flow string) float64 {
		s, err := script.Load(b.Context(), script.Options{Path: filepath.Join(b.TempDir(), "s.star"), Source: fmt.Appendf(nil, prelude, flow)})
		if err != nil {
			b.Fatal(err)
		}
		before := cpuOf(b, os.Getpid())
		res := Run(b.Context(), s.Plan, Options{Brokers: c.Addrs(), LagFloor: time.Hour, CPUFraction: 100})
		if res.Verdict.ExitCode != 0 {
			b.Fatal(res.Verdict.Reasons)
		}
		return (cpuOf(b, os.Getpid()) - before) * 1e6 / float64(res.Scenarios[0].Totals.Acked)
	}
	var plain, ordered float64
	for b.Loop() {
		plain += cost(`produce(t, key = id, value = dict(fields, id = id, status = "shipped", at = gen.now()), linger = "5ms"), rate = "150k/s"`)
		ordered += cost(`lifecycle(event("created", next = "charged"), event("charged", after = "100ms", next = "shipped"),
    event("shipped", after = delays.uniform("0s", "200ms")), key = order["id"], linger = "5ms"), rate = "52k/s"`)
	}
	b.ReportMetric(ordered/float64(b.N), "us/op")
	b.ReportMetric(plain/float64(b.N), "plain-us/op")
	b.ReportMetric(plain/ordered, "x-plain")
}
