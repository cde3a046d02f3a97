package output

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// plotData is the input of page.js. Times are in seconds, latencies in milliseconds, rates per second and sizes in
// bytes; null means unknown. It is embedded as gzipped JSON in URL-safe base64, about 300 KB per hour of run.
type plotData struct {
	Name     string       `json:"name"`
	Warmup   float64      `json:"warmup"`
	End      float64      `json:"end"` // of the last stage
	Reads    bool         `json:"reads"`
	Writes   bool         `json:"writes"`
	Clock    float64      `json:"clock"` // wall-clock time of t = 0, as seconds since midnight in the run's time zone
	Stages   []span       `json:"stages"`
	Faults   []span       `json:"faults"`
	Marks    []mark       `json:"marks"` // point events: rebalances, leader changes, aborts
	Silences []span       `json:"silences"`
	Hidden   int          `json:"hidden"` // unavailable partitions omitted beyond maxLanes
	T        []float64    `json:"t"`
	Series   []namedData  `json:"series"`
	Lags     []namedData  `json:"lags"` // by group
	Parts    []partData   `json:"parts"`
	Brokers  []brokerData `json:"brokers"`
	Curves   []curveData  `json:"curves"`
	Heat     *heatData    `json:"heat"`
	HeatMaps []heatMap    `json:"heatMaps"`
	Bucket   float64      `json:"bucket"` // seconds per point if downsampled, otherwise 0

	Watched []watchedData `json:"watched"`
}

type span struct {
	Name string  `json:"name"`
	From float64 `json:"from"`
	To   float64 `json:"to"`
}

type mark struct {
	Name string  `json:"name"`
	At   float64 `json:"at"`
}

type namedData struct {
	Key    string     `json:"key"`
	Values []*float64 `json:"values"`
}

type brokerData struct {
	Name   string      `json:"name"`
	Series []namedData `json:"series"`
}

type curveData struct {
	Metric string     `json:"metric"`
	Stage  string     `json:"stage"`
	X      []float64  `json:"x"`
	Y      []*float64 `json:"y"`
}

// heatData is the heat map: counts[column * rows + row].
type heatData struct {
	Edges  []float64 `json:"edges"`
	Width  float64   `json:"width"`
	Counts []int64   `json:"counts"`
}

// Limits on what one plot shows.
const (
	maxLanes  = 24 // rows in the partition unavailability plot
	maxGroups = 8
	maxNodes  = 8
	maxMarks  = 400
)

func newPlotData(s *report.Scenario, points int) plotData {
	// Empty lists, not nil ones: nil would be null on the page.
	d := plotData{
		Name: s.Name, Warmup: seconds(s.WarmupNs), Reads: len(s.Config.Consume) > 0, Writes: !consumerOnly(s), Clock: timeOfDay(s.Started),
		Stages: []span{}, Faults: []span{}, Marks: []mark{}, Silences: []span{}, T: []float64{}, Series: []namedData{},
		Lags: []namedData{}, Parts: []partData{},
		Brokers: []brokerData{}, Curves: []curveData{}, Heat: newHeat(s.Heat), HeatMaps: heatMaps(s.Breakdown),
	}
	for _, st := range s.Stages {
		d.Stages = append(d.Stages, span{st.Name, seconds(st.StartNs), seconds(st.EndNs)})
		d.End = seconds(st.EndNs)
	}
	d.events(s)
	d.silences(s)
	rows, size := downsample(s.Series, points)
	if size > 1 {
		d.Bucket = float64(size)
	}
	for _, row := range rows {
		d.T = append(d.T, significant(seconds(row.TNs), 5))
	}
	for _, c := range plotColumns {
		d.Series = append(d.Series, namedData{c.key, column(rows, c.digits, c.of)})
	}
	if s.Replies != nil {
		for _, c := range replyColumns {
			d.Series = append(d.Series, namedData{c.key, column(rows, c.digits, c.of)})
		}
	}
	d.Watched = newWatchedData(s, rows)
	d.lags(rows)
	d.parts(rows)
	d.brokers(rows)
	d.curves(s)
	return d
}

func seconds(ns int64) float64 { return float64(ns) / 1e9 }

func timeOfDay(t time.Time) float64 {
	h, m, s := t.Clock()
	return float64(h*3600+m*60+s) + seconds(int64(t.Nanosecond()))
}

// events splits the events into intervals and points. A fault that is still active lasts to the end.
func (d *plotData) events(s *report.Scenario) {
	for _, e := range s.Events {
		switch {
		case e.Disrupts() && e.Error == "":
			to := e.EndNs
			if to == 0 {
				to = max(e.TNs, int64(d.End*1e9))
			}
			d.Faults = append(d.Faults, span{e.Name, seconds(e.TNs), seconds(to)})
		case e.Kind == "stage" || e.Kind == "phase" || len(d.Marks) >= maxMarks:
		default:
			name := e.Kind + " " + e.Name
			if e.Error != "" {
				name += ": " + e.Error
			}
			d.Marks = append(d.Marks, mark{name, seconds(e.TNs)})
		}
	}
}

// silences keeps the partitions with the longest unavailability, sorted by name.
func (d *plotData) silences(s *report.Scenario) {
	type lane struct {
		topic     string
		partition int32
	}
	longest := map[lane]int64{}
	for _, q := range s.Silences {
		l := lane{q.Topic, q.Partition}
		longest[l] = max(longest[l], q.EndNs-q.BeginNs)
	}
	lanes := slices.SortedFunc(maps.Keys(longest), func(a, b lane) int {
		return cmp.Or(cmp.Compare(longest[b], longest[a]), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	d.Hidden = max(len(lanes)-maxLanes, 0)
	lanes = lanes[:len(lanes)-d.Hidden]
	slices.SortFunc(lanes, func(a, b lane) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	for _, l := range lanes {
		for _, q := range s.Silences {
			if q.Topic == l.topic && q.Partition == l.partition {
				d.Silences = append(d.Silences, span{fmt.Sprintf("%s/%d", l.topic, l.partition), seconds(q.BeginNs), seconds(q.EndNs)})
			}
		}
	}
}

func (d *plotData) lags(rows []report.Second) {
	worst := map[string]int64{}
	for i := range rows {
		for g, n := range rows[i].Lags {
			worst[g] = max(worst[g], n)
		}
	}
	groups := slices.SortedFunc(maps.Keys(worst),
		func(a, b string) int { return cmp.Or(cmp.Compare(worst[b], worst[a]), cmp.Compare(a, b)) })
	groups = groups[:min(len(groups), maxGroups)]
	slices.Sort(groups)
	for _, g := range groups {
		d.Lags = append(d.Lags, namedData{g, column(rows, 3, func(r *report.Second) float64 {
			if n, ok := r.Lags[g]; ok {
				return float64(n)
			}
			return -1
		})})
	}
}

// brokerColumns are the series of one broker.
var brokerColumns = []struct {
	key string
	of  func(*report.Broker) float64
}{
	{"cpu", func(b *report.Broker) float64 { return b.CPU }},
	{"rss", func(b *report.Broker) float64 { return float64(b.RSS) }},
	{"read", func(b *report.Broker) float64 { return b.DiskRead }},
	{"write", func(b *report.Broker) float64 { return b.DiskWrite }},
	{"in", func(b *report.Broker) float64 { return b.NetIn }},
	{"out", func(b *report.Broker) float64 { return b.NetOut }},
}

func (d *plotData) brokers(rows []report.Second) {
	ids := map[int32]bool{}
	for i := range rows {
		for _, b := range rows[i].Brokers {
			ids[b.ID] = true
		}
	}
	list := slices.Sorted(maps.Keys(ids))
	for _, id := range list[:min(len(list), maxNodes)] {
		bd := brokerData{Name: "broker"}
		if len(list) > 1 {
			bd.Name = fmt.Sprintf("broker %d", id)
		}
		for _, c := range brokerColumns {
			bd.Series = append(bd.Series, namedData{c.key, column(rows, 3, func(r *report.Second) float64 {
				for i := range r.Brokers {
					if r.Brokers[i].ID == id {
						return c.of(&r.Brokers[i])
					}
				}
				return -1
			})})
		}
		d.Brokers = append(d.Brokers, bd)
	}
}

func (d *plotData) curves(s *report.Scenario) {
	for _, c := range s.Curves {
		if len(c.Points) == 0 {
			continue
		}
		cd := curveData{Metric: c.Metric, Stage: c.Stage}
		for _, p := range c.Points {
			v := significant(float64(p.ValueNs)/1e6, 4)
			cd.X, cd.Y = append(cd.X, significant(p.Inverse, 5)), append(cd.Y, &v)
		}
		d.Curves = append(d.Curves, cd)
	}
}

func newHeat(h *report.Heat) *heatData {
	if h == nil || len(h.EdgesNs) < 2 || len(h.Columns) == 0 {
		return nil
	}
	d := &heatData{Width: seconds(h.WidthNs)}
	for _, e := range h.EdgesNs {
		d.Edges = append(d.Edges, significant(float64(e)/1e6, 4))
	}
	rows := len(h.EdgesNs) - 1
	for _, c := range h.Columns {
		for i := range rows {
			n := int64(0)
			if i < len(c) {
				n = c[i]
			}
			d.Counts = append(d.Counts, n)
		}
	}
	return d
}

// column extracts one value from each row; a negative value becomes null.
func column(rows []report.Second, digits int, of func(*report.Second) float64) []*float64 {
	values := make([]*float64, len(rows))
	for i := range rows {
		if v := of(&rows[i]); v >= 0 {
			v = significant(v, digits)
			values[i] = &v
		}
	}
	return values
}

// plotColumn defines a series of the page. A negative value means unknown; digits is the precision that a plot needs.
type plotColumn struct {
	key    string
	digits int
	of     func(*report.Second) float64
}

// replyColumns are the series of a scenario with replies(…).
var replyColumns = []plotColumn{
	{"answered", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Replies.Answered)) }},
	{"missing", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Replies.Missing)) }},
	{"repeated", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Replies.Repeated)) }},
	{"wrong", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Replies.Wrong)) }},
	{"rn", 3, func(r *report.Second) float64 { return float64(r.Reply.N) }},
	{"r50", 3, func(r *report.Second) float64 { return ms(r.Reply, r.Reply.P50Ns) }},
	{"r99", 3, func(r *report.Second) float64 { return ms(r.Reply, r.Reply.P99Ns) }},
	{"r999", 3, func(r *report.Second) float64 { return ms(r.Reply, r.Reply.P999Ns) }},
	{"rmax", 3, func(r *report.Second) float64 { return ms(r.Reply, r.Reply.MaxNs) }},
}

// plotColumns are the series of every scenario.
var plotColumns = []plotColumn{
	{"offered", 4, func(r *report.Second) float64 { return report.PerSecond(r, r.Offered) }},
	{"acked", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Acked)) }},
	{"delivered", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Delivered)) }},
	{"errors", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Errors)) }},
	{"dropped", 4, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Dropped)) }},
	{"bytes", 3, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.Bytes)) }},
	{"readbytes", 3, func(r *report.Second) float64 { return report.PerSecond(r, float64(r.ReadBytes)) }},
	{"inflight", 3, func(r *report.Second) float64 { return float64(r.InFlight) }},
	{"lag", 3, func(r *report.Second) float64 { return float64(r.Lag) }},
	{"producethrottle", 3, func(r *report.Second) float64 { return float64(r.ProduceThrottleNs) / 1e6 }},
	{"consumethrottle", 3, func(r *report.Second) float64 { return float64(r.ConsumeThrottleNs) / 1e6 }},
	{"gencpu", 3, func(r *report.Second) float64 { return r.GenCPU }},
	{"genrss", 3, func(r *report.Second) float64 { return report.IfKnown(float64(r.GenRSS)) }},
	{"gcpause", 3, func(r *report.Second) float64 { return float64(r.GCPauseNs) / 1e6 }},
	{"brokercpu", 3, func(r *report.Second) float64 { return r.BrokerCPU }},
	{"n", 3, func(r *report.Second) float64 { return float64(r.Produce.N) }},
	{"p50", 3, func(r *report.Second) float64 { return ms(r.Produce, r.Produce.P50Ns) }},
	{"p99", 3, func(r *report.Second) float64 { return ms(r.Produce, r.Produce.P99Ns) }},
	{"p999", 3, func(r *report.Second) float64 { return ms(r.Produce, r.Produce.P999Ns) }},
	{"max", 3, func(r *report.Second) float64 { return ms(r.Produce, r.Produce.MaxNs) }},
	{"delay99", 3, func(r *report.Second) float64 { return ms(r.Delay, r.Delay.P99Ns) }},
	{"en", 3, func(r *report.Second) float64 { return float64(r.E2E.N) }},
	{"e50", 3, func(r *report.Second) float64 { return ms(r.E2E, r.E2E.P50Ns) }},
	{"e99", 3, func(r *report.Second) float64 { return ms(r.E2E, r.E2E.P99Ns) }},
	{"e999", 3, func(r *report.Second) float64 { return ms(r.E2E, r.E2E.P999Ns) }},
	{"emax", 3, func(r *report.Second) float64 { return ms(r.E2E, r.E2E.MaxNs) }},
	{"wn", 3, func(r *report.Second) float64 { return float64(r.Process.N) }},
	{"w50", 3, func(r *report.Second) float64 { return ms(r.Process, r.Process.P50Ns) }},
	{"w99", 3, func(r *report.Second) float64 { return ms(r.Process, r.Process.P99Ns) }},
	{"w999", 3, func(r *report.Second) float64 { return ms(r.Process, r.Process.P999Ns) }},
	{"wmax", 3, func(r *report.Second) float64 { return ms(r.Process, r.Process.MaxNs) }},
}

func ms(q report.Quantiles, ns int64) float64 {
	if q.N == 0 {
		return -1
	}
	return float64(ns) / 1e6
}

// significant rounds v to the given number of significant digits.
func significant(v float64, digits int) float64 {
	if v == 0 || math.IsInf(v, 0) || math.IsNaN(v) {
		return 0
	}
	// Scale by an exactly representable power of ten: dividing by 1e-3 would leave rounding noise.
	if e := digits - 1 - int(math.Floor(math.Log10(math.Abs(v)))); e >= 0 {
		scale := math.Pow(10, float64(e))
		return math.Round(v*scale) / scale
	} else {
		scale := math.Pow(10, float64(-e))
		return math.Round(v/scale) * scale
	}
}

// downsample merges adjacent rows until at most n remain. Counts are summed. Percentiles, queue lengths and CPU keep
// the worst second, because percentiles cannot be averaged. A very short final row is dropped, since it would distort
// rates.
func downsample(rows []report.Second, n int) (out []report.Second, size int) {
	if k := len(rows); k > 1 && rows[k-1].WidthNs < int64(time.Second)/5 {
		rows = rows[:k-1]
	}
	size = (len(rows) + n - 1) / n
	if size <= 1 {
		return rows, 1
	}
	for i := 0; i < len(rows); i += size {
		sum := rows[i]
		sum.Lags, sum.Brokers = maps.Clone(sum.Lags), slices.Clone(sum.Brokers)
		for j := range rows[i+1 : min(i+size, len(rows))] {
			add(&sum, &rows[i+1+j])
		}
		out = append(out, sum)
	}
	return out, size
}

// add merges the next row into r.
func add(r *report.Second, next *report.Second) {
	r.TNs, r.WidthNs = next.TNs, r.WidthNs+next.WidthNs
	r.Offered += next.Offered
	r.Handed += next.Handed
	r.Acked += next.Acked
	r.Errors += next.Errors
	r.Dropped += next.Dropped
	r.Delivered += next.Delivered
	r.InFlight, r.Lag = max(r.InFlight, next.InFlight), max(r.Lag, next.Lag)
	r.GenCPU, r.BrokerCPU = max(r.GenCPU, next.GenCPU), max(r.BrokerCPU, next.BrokerCPU)
	r.GenRSS, r.GCPauseNs = max(r.GenRSS, next.GenRSS), max(r.GCPauseNs, next.GCPauseNs)
	r.Produce, r.E2E, r.Delay = worst(r.Produce, next.Produce), worst(r.E2E, next.E2E), worst(r.Delay, next.Delay)
	r.Bytes, r.ReadBytes = r.Bytes+next.Bytes, r.ReadBytes+next.ReadBytes
	r.Processed, r.Process = r.Processed+next.Processed, worst(r.Process, next.Process)
	r.ProduceThrottleNs, r.ConsumeThrottleNs = max(r.ProduceThrottleNs, next.ProduceThrottleNs),
		max(r.ConsumeThrottleNs, next.ConsumeThrottleNs)
	r.Replies, r.Reply = r.Replies.Plus(next.Replies), worst(r.Reply, next.Reply)
	r.Topics, r.Groups = report.AddParts(r.Topics, next.Topics), report.AddParts(r.Groups, next.Groups)
	r.Watched = report.AddWatched(r.Watched, next.Watched)
	for g, n := range next.Lags {
		if r.Lags == nil {
			r.Lags = map[string]int64{}
		}
		r.Lags[g] = max(r.Lags[g], n)
	}
	for _, b := range next.Brokers {
		i := slices.IndexFunc(r.Brokers, func(have report.Broker) bool { return have.ID == b.ID })
		if i < 0 {
			r.Brokers = append(r.Brokers, b)
			continue
		}
		have := &r.Brokers[i]
		have.CPU, have.RSS = max(have.CPU, b.CPU), max(have.RSS, b.RSS)
		have.DiskRead, have.DiskWrite = max(have.DiskRead, b.DiskRead), max(have.DiskWrite, b.DiskWrite)
		have.NetIn, have.NetOut = max(have.NetIn, b.NetIn), max(have.NetOut, b.NetOut)
		have.FDs, have.Goroutines = max(have.FDs, b.FDs), max(have.Goroutines, b.Goroutines)
	}
}

// worst returns the higher of each percentile and the lower sample count.
func worst(a, b report.Quantiles) report.Quantiles {
	if a.N == 0 || b.N == 0 {
		return report.Quantiles{N: a.N + b.N, P50Ns: a.P50Ns + b.P50Ns, P90Ns: a.P90Ns + b.P90Ns, P99Ns: a.P99Ns + b.P99Ns, P999Ns: a.P999Ns + b.P999Ns, MaxNs: a.MaxNs + b.MaxNs}
	}
	return report.Quantiles{
		N: min(a.N, b.N), P50Ns: max(a.P50Ns, b.P50Ns), P90Ns: max(a.P90Ns, b.P90Ns), P99Ns: max(a.P99Ns, b.P99Ns), P999Ns: max(a.P999Ns, b.P999Ns), MaxNs: max(a.MaxNs, b.MaxNs),
	}
}

// pack encodes the data for embedding in the page.
func pack(data []plotData) (string, error) {
	var b bytes.Buffer
	zw, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return "", err
	}
	if err := json.NewEncoder(zw).Encode(data); err != nil {
		return "", err
	}
	if err := zw.Close(); err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(b.Bytes()), nil
}
