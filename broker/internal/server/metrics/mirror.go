package metrics

import "time"

// Mirror lists the metrics of `streambus mirror --http`. No broker serves them. Callers must not modify it.
var Mirror = []*Def{
	def("streambus_mirror_ready", Gauge, "1 when no topic fails, nothing differs, and all topics and the committed offsets have caught up within 2 minutes."),
	def("streambus_mirror_records_total", Counter, "Records copied.", "topic"),
	def("streambus_mirror_lag_records", Gauge, "Offsets that the target lacks; at least 1 while that is unknown.", "topic"),
	def("streambus_mirror_staleness_seconds", Gauge,
		"Time since the target last had all of the source's records, or since the mirror found it behind: the writes that a failover would lose.", "topic"),
	def("streambus_mirror_topic_failing", Gauge, "1 while the topic, or one of its partitions, is not being mirrored.", "topic"),
	def("streambus_mirror_offsets_staleness_seconds", Gauge,
		"Time since the committed offsets of all groups were last mirrored, or since the mirror started."),
	def("streambus_mirror_differences", Gauge,
		"Differences that lag does not explain, including missing permissions, by the kind of check. /readyz names them.", "kind"),
	def("streambus_mirror_deleted_topics", Gauge, "Topics that the source has deleted, and whose copies the target keeps for --keep-deleted."),
	def("streambus_mirror_missing_users", Gauge, "SCRAM users of the source that the target lacks. Absent if a cluster does not list its users."),
}

// MirrorState supplies the values of Mirror.
type MirrorState struct {
	Ready         bool
	Topics        []MirrorTopic
	OffsetsAge    time.Duration
	DeletedTopics int
	MissingUsers  int            // negative if unknown
	Differences   map[string]int // by kind
}

// MirrorTopic is the state of one mirrored topic.
type MirrorTopic struct {
	Name         string
	Records, Lag int64
	Age          time.Duration
	Failing      bool
}

// OfMirror returns the metrics of a mirror's /metrics. state must be safe for concurrent use.
func OfMirror(state func() MirrorState) Stream {
	fill := func(e *emitter) {
		s := state()
		e.flag("streambus_mirror_ready", s.Ready)
		e.num("streambus_mirror_deleted_topics", float64(s.DeletedTopics))
		e.many(func(e *emitter) {
			for _, t := range s.Topics {
				e.num("streambus_mirror_records_total", float64(t.Records), t.Name)
				e.num("streambus_mirror_lag_records", float64(t.Lag), t.Name)
				e.num("streambus_mirror_staleness_seconds", t.Age.Seconds(), t.Name)
				e.flag("streambus_mirror_topic_failing", t.Failing, t.Name)
			}
		})
		for _, kind := range []string{"topic", "partition", "setting", "override", "broker", "group", "acl", "access", "quota", "rollback"} {
			e.num("streambus_mirror_differences", float64(s.Differences[kind]), kind)
		}
		e.num("streambus_mirror_offsets_staleness_seconds", s.OffsetsAge.Seconds())
		if s.MissingUsers >= 0 {
			e.num("streambus_mirror_missing_users", float64(s.MissingUsers))
		}
	}
	return stream(collector{defs: Mirror, fill: fill}, processCollectors()...)
}
