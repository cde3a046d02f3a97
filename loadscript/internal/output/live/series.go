package live

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/encoding/protowire"
)

// stale is Prometheus's staleness marker, a special NaN that ends a series. Without it, the last value stays on
// dashboards for five minutes.
var stale = math.Float64frombits(0x7ff0000000000002)

// series encodes remote-write requests. It tracks the series that it has sent, to mark each one stale when it
// disappears.
type series struct {
	instance string
	live     map[string]bool // by encoded labels
	at       time.Time       // of the last request
}

// request encodes the families as a prometheus.WriteRequest. Its parts, as prompb/remote.proto and types.proto number
// them:
//
//	WriteRequest  1: TimeSeries*
//	TimeSeries    1: Label*   2: Sample*
//	Label         1: name     2: value        sorted by name
//	Sample        1: double   2: int64 milliseconds since 1970
func (s *series) request(families []*dto.MetricFamily, at time.Time) []byte {
	var out []byte
	now := map[string]bool{}
	add := func(name string, m *dto.Metric, v float64, more ...string) {
		labels := map[string]string{"__name__": name, "job": "loadscript", "instance": s.instance}
		for _, l := range m.GetLabel() {
			labels[l.GetName()] = l.GetValue()
		}
		for i := 0; i < len(more); i += 2 {
			labels[more[i]] = more[i+1]
		}
		encoded := encodeLabels(labels)
		now[string(encoded)] = true
		out = appendBytes(out, 1, appendSample(encoded, v, at))
	}
	for _, f := range families {
		name := f.GetName()
		for _, m := range f.GetMetric() {
			switch f.GetType() {
			case dto.MetricType_COUNTER:
				add(name, m, m.GetCounter().GetValue())
			case dto.MetricType_HISTOGRAM:
				h := m.GetHistogram()
				for _, b := range h.GetBucket() {
					add(name+"_bucket", m, float64(b.GetCumulativeCount()), "le", strconv.FormatFloat(b.GetUpperBound(), 'g', -1, 64))
				}
				add(name+"_bucket", m, float64(h.GetSampleCount()), "le", "+Inf")
				add(name+"_sum", m, h.GetSampleSum())
				add(name+"_count", m, float64(h.GetSampleCount()))
			default:
				add(name, m, m.GetGauge().GetValue())
			}
		}
	}
	for _, labels := range slices.Sorted(maps.Keys(s.live)) {
		if !now[labels] {
			out = appendBytes(out, 1, appendSample([]byte(labels), stale, at))
		}
	}
	s.live, s.at = now, at
	return out
}

// end marks all series stale.
func (s *series) end() []byte { return s.request(nil, s.at.Add(time.Millisecond)) }

func encodeLabels(labels map[string]string) (out []byte) {
	for _, name := range slices.SortedFunc(maps.Keys(labels), cmp.Compare[string]) {
		if labels[name] == "" {
			continue // the protocol has no empty labels
		}
		var label []byte
		label = appendBytes(label, 1, []byte(name))
		label = appendBytes(label, 2, []byte(labels[name]))
		out = appendBytes(out, 1, label)
	}
	return out
}

func appendSample(labels []byte, v float64, at time.Time) []byte {
	var sample []byte
	sample = protowire.AppendTag(sample, 1, protowire.Fixed64Type)
	sample = protowire.AppendFixed64(sample, math.Float64bits(v))
	sample = protowire.AppendTag(sample, 2, protowire.VarintType)
	sample = protowire.AppendVarint(sample, uint64(at.UnixMilli()))
	return appendBytes(labels, 2, sample)
}

func appendBytes(b []byte, field protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), v)
}
