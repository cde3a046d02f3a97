package compact

import (
	"math"

	"github.com/streambus/streambus/engine/batch"
)

// Segment describes one segment for planning.
type Segment struct {
	Base, Next batch.Offset // its records are in [Base, Next); Next is the Base of the next segment
	SizeBytes  int64
	OldestMs   int64 // largest timestamp of its first batch (KIP-354)
	NewestMs   int64 // largest timestamp in it
	Active     bool  // still appended to: never cleaned
}

// Policy is a topic's configuration.
type Policy struct {
	MinDirtyRatio float64 // min.cleanable.dirty.ratio: clean when more than this part of the log is dirty
	MinLagMs      int64   // min.compaction.lag.ms: records younger than this are not cleaned; 0: no bound
	MaxLagMs      int64   // max.compaction.lag.ms: dirty records older than this are cleaned whatever the ratio; 0: no bound
}

// Plan is the result of Choose: the Start and End of a Round, and the reasons for it.
type Plan struct {
	Start, End batch.Offset
	CleanBytes int64 // in segments wholly below Start
	DirtyBytes int64 // in segments that reach into [Start, End)
	Overdue    bool  // MaxLagMs is exceeded
}

// DirtyRatio returns the dirty fraction of the bytes that a round would read. As in Kafka, overdue logs are cleaned
// first, then the dirtiest.
func (p Plan) DirtyRatio() float64 {
	if p.DirtyBytes == 0 {
		return 0
	}
	return float64(p.DirtyBytes) / float64(p.CleanBytes+p.DirtyBytes)
}

// Choose plans a round over a log and reports whether it is due. Segments must be ordered and contiguous. cleaned is
// where the last round ended; 0 or a value outside the log means that there was none. stable is the first offset that
// may still change: the minimum of the last stable offset, the high watermark and the replicas' end offsets.
//
// As in Kafka, expiring tombstones alone do not make a log due.
func Choose(segments []Segment, cleaned, stable batch.Offset, p Policy, nowMs int64) (plan Plan, due bool) {
	if len(segments) == 0 {
		return Plan{}, false
	}
	first, last := segments[0], segments[len(segments)-1]
	plan.Start = cleaned
	if cleaned < first.Base || cleaned > last.Next {
		plan.Start = first.Base
	}
	plan.End = max(plan.Start, min(stable, firstUncleanable(segments, plan.Start, p, nowMs)))
	for _, s := range segments {
		switch {
		case s.Next <= plan.Start:
			plan.CleanBytes += s.SizeBytes
		case s.Base < plan.End:
			plan.DirtyBytes += s.SizeBytes
			plan.Overdue = plan.Overdue || p.MaxLagMs > 0 && s.OldestMs < nowMs-p.MaxLagMs
		}
	}
	return plan, plan.End > plan.Start && (plan.Overdue || plan.DirtyRatio() > p.MinDirtyRatio)
}

// firstUncleanable returns the base offset of the active segment, or of the first dirty segment within the minimum
// compaction lag.
func firstUncleanable(segments []Segment, start batch.Offset, p Policy, nowMs int64) batch.Offset {
	for _, s := range segments {
		if s.Active || s.Next > start && p.MinLagMs > 0 && s.NewestMs > nowMs-p.MinLagMs {
			return s.Base
		}
	}
	return segments[len(segments)-1].Next
}

// Group merges adjacent segments below end into groups whose size before cleaning fits in maxBytes, so that repeated
// compaction does not leave ever smaller files. A larger segment forms its own group. The groups alias segments.
func Group(segments []Segment, end batch.Offset, maxBytes int64) (groups [][]Segment) {
	for len(segments) > 0 && segments[0].Base < end && !segments[0].Active {
		n, size := 1, segments[0].SizeBytes
		for n < len(segments) {
			s := segments[n]
			size += s.SizeBytes
			if s.Base >= end || s.Active || size > maxBytes || s.Next-1-segments[0].Base > math.MaxInt32 {
				break
			}
			n++
		}
		groups, segments = append(groups, segments[:n:n]), segments[n:]
	}
	return groups
}
