package produce

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// replayer gives a shard's records what the generators do not: the captured partition, headers and timestamp.
type replayer struct {
	flow   *plan.Produce
	cursor *datafile.Cursor[capture.Record]
	// names interns header names, so that a record needs no allocation.
	names map[string]string
}

// maxHeaderNames limits the names that a replayer interns.
const maxHeaderNames = 1000

// newReplayer returns nil if the flow is no replay.
func newReplayer(flow *plan.Produce, generators *gen.Records) *replayer {
	if flow.Replay == nil {
		return nil
	}
	return &replayer{flow, generators.Capture(), map[string]string{}}
}

// partition returns the partition of the current record, whose key is given.
func (r *replayer) partition(key []byte, partitions int32) int32 {
	if r.flow.Replay.ByKey {
		if partition, hashed := gen.Place(r.flow, key, partitions); hashed {
			return partition
		}
	}
	return r.cursor.Record().Partition % partitions
}

// addHeaders copies the current record's headers to rec. If that moves rec.buf, slices of the old one stay valid.
func (r *replayer) addHeaders(rec *record) {
	for _, h := range r.cursor.Record().Headers {
		if !gen.KeepsHeader(r.flow, h.Name) {
			continue
		}
		name, known := r.names[string(h.Name)]
		if !known {
			name = string(h.Name)
			if len(r.names) < maxHeaderNames {
				r.names[name] = name
			}
		}
		header := kgo.RecordHeader{Key: name}
		if h.Value != nil {
			rec.buf = append(rec.buf, h.Value...)
			header.Value = rec.buf[len(rec.buf)-len(h.Value):]
		}
		rec.headers = append(rec.headers, header)
	}
}

// timestamp returns the timestamp of the current record. The arguments are Unix times.
func (r *replayer) timestamp(loadStartNs, nowNs int64) time.Time {
	replay, ms := r.flow.Replay, r.cursor.Record().Timestamp
	switch {
	case replay.Timestamps == "now":
		return time.Unix(0, nowNs).Add(replay.Shift)
	case ms < 0:
		return time.UnixMilli(ms)
	case replay.Timestamps == "shifted":
		ms += loadStartNs/1e6 - replay.FirstMs + int64(r.cursor.Pass())*(replay.LastMs-replay.FirstMs+1)
	}
	return time.UnixMilli(ms).Add(replay.Shift)
}

// recordedSchedule is the pace.Timetable of a replay at the recorded pace. The shard advances the cursor.
type recordedSchedule struct {
	*replayer
	// The capture starts again after each period, if a drill has moved the end beyond the first one.
	period, end time.Duration
	index       int64
}

func (s *recordedSchedule) Peek() (time.Duration, bool) {
	due := time.Duration(s.cursor.Pass())*s.period + s.flow.Replay.Due(s.cursor.Record().Due)
	return due, due < s.end
}

func (s *recordedSchedule) Index() int64 { return s.index }

func (s *recordedSchedule) Pop() { s.index++ }

// stopIfUnreadable ends the load once a file of the shard has no further record to give.
func (sh *shard) stopIfUnreadable() {
	if sh.generators.Values.Err() != nil {
		sh.stopLoad()
	}
}

// withhold drops a record whose fields could not be replaced, and so ends the load.
func (sh *shard) withhold(rec *record, h pace.Dispatch) {
	sh.Drop(h.Index, h.Intended)
	rec.size, rec.responses = 0, sh.responses
	rec.release(false)
}
