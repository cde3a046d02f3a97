package metrics

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/streambus/streambus/engine/batch"
)

func manyLags(n int) (all []groupLag) {
	for i := range n {
		all = append(all, lagIn(fmt.Sprint("g", i/200), "t", int32(i%200), batch.Offset(i), batch.Offset(2*i)))
	}
	return all
}

// The reference is the registry of Prometheus's library, which gets every series that does not go through many.
func TestStreamedSeriesEqualGatheredOnes(t *testing.T) {
	all := manyLags(3*partSeries + 1)
	emit := func(e *emitter) {
		e.lag(all)
		e.num("kafka_server_brokertopicmetrics_bytesin_total", 7, "t")
	}
	list := func(fill func(*emitter)) (names, series []string) {
		t.Helper()
		err := stream(collector{defs: Kafka, fill: func(e *emitter) {
			e.num("kafka_brokers", 1)
			e.num("kafka_server_replicamanager_leadercount", 1)
			fill(e)
		}})(func(f *dto.MetricFamily) bool {
			names = append(names, f.GetName())
			for _, m := range f.Metric {
				series = append(series, fmt.Sprint(f.GetName(), f.GetHelp(), f.GetType(), m))
			}
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(series)
		return slices.Compact(names), series
	}
	wantNames, want := list(emit)
	if names, got := list(func(e *emitter) { e.many(emit) }); !slices.Equal(names, wantNames) || !slices.Equal(got, want) {
		t.Errorf("%d series of %v, want %d of %v", len(got), names, len(want), wantNames)
	}
}

func TestStreamingAllocatesNothingForEachSeries(t *testing.T) {
	all, series := manyLags(maxSeries), 0
	s := stream(collector{defs: Kafka, fill: func(e *emitter) { e.many(func(e *emitter) { e.lag(all) }) }})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := s(func(f *dto.MetricFamily) bool { series += len(f.Metric); return true })
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; err != nil || series < 2*maxSeries || bytes > 1<<20 {
		t.Errorf("%d series have allocated %d bytes: %v", series, bytes, err)
	}
}

func TestInvalidSeriesIsAnErrorBeforeItIsSent(t *testing.T) {
	for _, labels := range [][]string{{}, {"\xff"}} {
		err := stream(collector{defs: Kafka, fill: func(e *emitter) {
			e.many(func(e *emitter) { e.num("kafka_consumergroup_members", 1, labels...) })
		}})(func(f *dto.MetricFamily) bool { t.Errorf("%q is sent", f); return true })
		if err == nil || !strings.Contains(err.Error(), "invalid labels") {
			t.Errorf("%q: %v", labels, err)
		}
	}
}
