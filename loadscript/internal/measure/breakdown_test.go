package measure

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// sampled returns the breakdown of a topic on three brokers. Each partition gets a record per second, and hot gets ten.
func sampled(partitions int32, hot int, seconds int64) Breakdown {
	m := &Metrics{}
	list := m.AddTopic("orders", partitions)
	for second := range seconds {
		for i := range list {
			list[i].Leader, list[i].Lag = int32(i%3), 1
			list[i].Written(time.Millisecond)
		}
		for range 9 {
			list[hot].Written(time.Millisecond)
		}
		m.SamplePartitions(report.Second{TNs: (second + 1) * 1e9, WidthNs: 1e9})
	}
	return m.Breakdown
}

func TestBreakdownOfManyPartitions(t *testing.T) {
	t.Parallel()
	b := sampled(10_000, 7777, 130)
	got := b.Result()
	members := 0
	for _, row := range got.Partitions {
		members += row.Members
	}
	if len(got.Partitions) != maxHeatRows || members != 10_000 || cap(b.Partitions[0].Cells)*10_000 > maxCells {
		t.Errorf("%d rows of %d partitions, with %d columns", len(got.Partitions), members, cap(b.Partitions[0].Cells))
	}
	hot := got.Partitions[0]
	if hot.Name != "orders/7777" || hot.Whole.Records != 1300 || got.WidthNs != 4e9 ||
		hot.Columns[0] != (report.BreakdownCell{Records: 40, ServiceNs: 1e6, E2ENs: -1, Lag: 1}) {
		t.Errorf("columns of %d ns; first row %+v", got.WidthNs, hot)
	}
	if broker := got.Brokers[1].Whole; broker.Records != (3333+9)*130 || broker.Lag != 3333 {
		t.Errorf("broker 1: %+v", broker)
	}
}

func TestBreakdownsMerge(t *testing.T) {
	t.Parallel()
	var sum Breakdown
	for _, b := range []Breakdown{sampled(3, 0, maxColumns), {}, sampled(3, 1, maxColumns+1)} {
		if err := sum.merge(b); err != nil {
			t.Fatal(err)
		}
	}
	if got := sum.Result().Partitions[0]; got.Whole.Records != 11*maxColumns+1 || got.Columns[0].Records != 22 {
		t.Errorf("%+v", got)
	}
	for _, bad := range []Breakdown{sampled(4, 0, 1), {Width: 3 * time.Second}, {Width: -time.Second}} {
		if err := sum.merge(bad); !errors.Is(err, ErrShape) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}
