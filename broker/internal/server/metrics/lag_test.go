package metrics

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/engine/batch"
)

func lagIn(g, topic string, p int32, committed, end batch.Offset) groupLag {
	return groupLag{g, group.TopicPartition{Topic: topic, Partition: p}, committed, end}
}

func TestUnknownLagIsOmitted(t *testing.T) {
	all := []groupLag{
		lagIn("g", "a", 0, 3, 10), lagIn("g", "a", 1, 3, 2), // the high watermark is older than the commit
		lagIn("g", "b", 0, 3, 10), lagIn("g", "b", 1, 3, batch.NoOffset),
	}
	out := make(chan prometheus.Metric, 100)
	(&emitter{out: out}).lag(all)
	close(out)
	shown := map[*prometheus.Desc]int{}
	for m := range out {
		shown[m.Desc()]++
	}
	for name, want := range map[string]int{
		"kafka_consumergroup_current_offset": 4, "kafka_consumergroup_current_offset_sum": 2,
		"kafka_consumergroup_lag": 3, "kafka_consumergroup_lag_sum": 1,
	} {
		if got := shown[table[name].desc]; got != want {
			t.Errorf("%s has %d series, want %d", name, got, want)
		}
	}
	if a, b := all[0].behind(), all[1].behind(); a != 7 || b != 0 {
		t.Errorf("lags of %v and %v", a, b)
	}
}

// Two groups consume the same partitions, and one leader does not respond.
func TestLeadersAreAskedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []groupLag{
			lagIn("g", "a", 0, 1, batch.NoOffset), lagIn("g", "a", 1, 1, batch.NoOffset), lagIn("g", "b", 0, 1, batch.NoOffset),
			lagIn("h", "a", 0, 1, batch.NoOffset), lagIn("h", "a", 1, 1, batch.NoOffset),
		}
		c := &Cluster{HighWatermarks: func(ctx context.Context, leader int32, of []group.TopicPartition) []batch.Offset {
			if leader == 3 {
				<-ctx.Done()
				return nil
			}
			if want := []group.TopicPartition{{Topic: "a", Partition: 0}, {Topic: "a", Partition: 1}}; !slices.Equal(of, want) {
				t.Errorf("broker %d is asked for %v", leader, of)
			}
			return []batch.Offset{10, 11}
		}}
		askLeaders(c, map[int32][]*groupLag{2: {&all[0], &all[1], &all[3], &all[4]}, 3: {&all[2]}})
		var ends []batch.Offset
		for _, l := range all {
			ends = append(ends, l.end)
		}
		if got := fmt.Sprint(ends); got != "[10 11 -1 10 11]" {
			t.Errorf("ends are %s", got)
		}
	})
}
