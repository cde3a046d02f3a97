package measure

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// However long the run, at most MaxRows rows are kept, counts add up, and no peak is lost.
func TestTimeSeriesIsDownsampled(t *testing.T) {
	t.Parallel()
	for _, seconds := range []int{1, 10, MaxRows, MaxRows + 1, 2*MaxRows + 3, 86_400} {
		var l TimeSeries
		for end := 1; end <= seconds; end++ {
			row := report.Second{TNs: int64(end) * 1e9, WidthNs: 1e9, Offered: 10, Acked: 10, Produce: report.Quantiles{P99Ns: 5}}
			row.GenCPU, row.BrokerCPU, row.Lags = 0.5, -1, map[string]int64{"ledger": 1}
			row.Brokers = []report.Broker{{ID: 1, CPU: 0.25, RSS: 100, DiskWrite: 7, NetIn: -1}}
			if end == seconds/2+1 {
				row.Lag, row.Produce.P99Ns, row.Brokers[0].RSS, row.Lags["ledger"] = 900, 77, 500, 900
				row.Produce.MaxNs = 99
			}
			l.Add(row)
		}
		var acked, lag, p99, peak, rss, group int64
		var width, at int64
		var offered float64
		for _, r := range l.Rows {
			if r.TNs-r.WidthNs != at {
				t.Fatalf("%d seconds: a row begins at %d ns, the one before ended at %d ns", seconds, r.TNs-r.WidthNs, at)
			}
			at = r.TNs
			acked, offered, width = acked+r.Acked, offered+r.Offered, width+r.WidthNs
			lag, peak, rss, group = max(lag, r.Lag), max(peak, r.Produce.MaxNs), max(rss, r.Brokers[0].RSS), max(group, r.Lags["ledger"])
			p99 = max(p99, r.Produce.P99Ns)
			if r.GenCPU != 0.5 || r.BrokerCPU != -1 || r.Brokers[0].CPU != 0.25 || r.Brokers[0].DiskWrite != 7 || r.Brokers[0].NetIn != -1 {
				t.Fatalf("%d seconds: %+v: want the means", seconds, r)
			}
		}
		if n := len(l.Rows); n > MaxRows || seconds <= MaxRows && n != seconds {
			t.Errorf("%d seconds: %d rows", seconds, n)
		}
		if acked != int64(seconds)*10 || offered != float64(acked) || width != int64(seconds)*1e9 {
			t.Errorf("%d seconds: %d acknowledged of %v in %v", seconds, acked, offered, time.Duration(width))
		}
		if lag != 900 || p99 < 77 || peak != 99 || rss != 500 || group != 900 {
			t.Errorf("%d seconds: the peaks are lost: lag %d, p99 %d, max %d, rss %d, group %d", seconds, lag, p99, peak, rss, group)
		}
	}
}
