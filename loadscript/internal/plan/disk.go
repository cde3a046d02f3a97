package plan

import (
	"cmp"
	"math"
	"strconv"
	"time"
)

// Kafka's defaults for what bounds a topic's size.
const (
	defaultRetention    = 7 * 24 * time.Hour // also that of segment.ms
	defaultSegmentBytes = 1 << 30
)

// RetentionCheckInterval is the log.retention.check.interval.ms of the brokers that a run starts.
const RetentionCheckInterval = 2 * time.Second

// DiskBytes estimates the most data that the plan keeps at one time on a cluster that the run starts, over all replicas
// and before compression. Load without a schedule or a record count adds nothing, because its volume is unknown.
func (p *Plan) DiskBytes(brokers int) int64 {
	stored := map[string]float64{} // by topic; a later scenario may add to it
	most := 0.0
	for _, round := range p.Rounds() {
		used := map[string]bool{}
		for _, i := range round {
			s := &p.Scenarios[i]
			length, _ := s.Length()
			records, all := float64(s.Totals().Records), s.Due(s.Duration())
			for j, f := range s.Produce {
				replicas := cmp.Or(f.Topic.Replication, min(3, brokers))
				bytes := records * s.shareOf(j, all) * f.Value.MeanSize()
				stored[f.Topic.Name] += f.Topic.retained(bytes, length) * float64(replicas)
				used[f.Topic.Name] = true
			}
		}
		sum := 0.0
		for name := range used {
			sum += stored[name]
		}
		most = max(most, sum)
	}
	return int64(min(most, 1<<62))
}

// retained returns how many of the bytes, written evenly over length, one replica of the topic holds at most.
func (t *Topic) retained(bytes float64, length time.Duration) float64 {
	if length <= 0 || bytes == 0 {
		return bytes
	}
	setting := func(name string, fallback float64) float64 {
		for _, c := range t.Config {
			if v, err := strconv.ParseFloat(c.Value, 64); c.Name == name && err == nil {
				if v < 0 {
					return math.Inf(1)
				}
				return v
			}
		}
		return fallback
	}
	week, partitions := float64(defaultRetention.Milliseconds()), float64(max(t.Partitions, 1))
	perMs := bytes / (length.Seconds() * 1000)
	live := min(perMs*setting("retention.ms", week), partitions*setting("retention.bytes", math.Inf(1)))
	// Retention deletes only whole segments, and only at its next check.
	segments := min(perMs*setting("segment.ms", week), partitions*setting("segment.bytes", defaultSegmentBytes))
	return min(bytes, live+segments+perMs*float64(RetentionCheckInterval.Milliseconds()))
}
