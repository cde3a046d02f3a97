package metrics

import (
	"unicode/utf8"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	groupshare "github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/engine/batch"
)

// ackTypes are the label values of the acknowledgement types, by their number in the protocol.
var ackTypes = [...]string{"gap", "accept", "release", "reject", "renew"}

// shares emits what this broker does as the leader of share partitions, and the lag of the share groups that it
// coordinates. The lag comes from the coordinator because a leader forgets a group that has no consumers.
func (e *emitter) shares(r *Sources) {
	var s share.Stats
	if r.Shares != nil {
		s = r.Shares.Stats()
	}
	e.num("streambus_share_sessions", float64(s.Sessions))
	e.num("streambus_share_backlog_bytes", float64(s.BacklogBytes))
	e.num("streambus_share_delivered_records_total", float64(s.Delivered-s.Redelivered), "first")
	e.num("streambus_share_delivered_records_total", float64(s.Redelivered), "redelivery")
	for i, name := range ackTypes {
		e.num("streambus_share_acknowledged_records_total", float64(s.Acknowledged[i]), name)
	}
	e.num("streambus_share_expired_locks_total", float64(s.Expired))
	e.num("streambus_share_exhausted_records_total", float64(s.Exhausted))
	e.num("streambus_share_lost_records_total", float64(s.Trimmed))
	e.num("streambus_share_dead_letters_total", float64(s.DeadLetters))
	e.num("streambus_share_dead_letters_without_copy_total", float64(s.WithoutCopy))
	e.num("streambus_share_dead_letter_errors_total", float64(s.DeadLetterErrors))
	e.seconds("streambus_share_save_seconds", s.Saves)
	e.many(func(e *emitter) {
		for _, p := range s.Partitions[:min(len(s.Partitions), maxSeries/5)] {
			if !utf8.ValidString(p.Group) {
				continue
			}
			at := itoa(p.Partition)
			e.num("streambus_share_unfinished_records", float64(p.Acquired), p.Group, p.Topic, at, "acquired")
			e.num("streambus_share_unfinished_records", float64(p.Available), p.Group, p.Topic, at, "available")
			e.num("streambus_share_unfinished_records", float64(p.BackingOff), p.Group, p.Topic, at, "backing_off")
			e.num("streambus_share_unfinished_records", float64(p.Blocked), p.Group, p.Topic, at, "blocked")
			e.num("streambus_share_unfinished_records", float64(p.Dead), p.Group, p.Topic, at, "dead_letter_pending")
		}
	})
	if r.DeadLetterFaults != nil {
		faults := r.DeadLetterFaults()
		e.many(func(e *emitter) {
			for id, reason := range faults {
				if utf8.ValidString(id) {
					e.num("streambus_share_group_dead_letter_topic_misconfigured", 1, id, reason)
				}
			}
		})
	}
	lags, offsets := sharePositions(r)
	lags = withHighWatermarks(r, lags)
	e.many(func(e *emitter) {
		for i, l := range lags {
			o, labels := offsets[i], []string{l.group, l.Topic, itoa(l.Partition)}
			if l.end != batch.NoOffset {
				e.num("streambus_share_group_lag", l.behind(), labels...)
			}
			e.num("streambus_share_group_lost_records_total", float64(o.Lost), labels...)
			if o.Status.Known {
				e.num("streambus_share_group_oldest_unfinished_age_seconds", o.Status.Age.Seconds(), labels...)
				e.num("streambus_share_group_retention_used_ratio", o.Status.Retention, labels...)
			}
		}
	})
}

// sharePositions lists how many offsets each share group has finished in each partition in which it has started,
// and the offset that each comes from.
func sharePositions(r *Sources) (all []groupLag, of []groupshare.Offset) {
	for _, local := range r.Groups.Loaded() {
		for _, id := range local.Shares.Names() {
			offsets, _ := local.Shares.Offsets(id) // none if the group has been deleted since
			if !utf8.ValidString(id) || len(all)+len(offsets) > maxSeries {
				continue
			}
			for _, o := range offsets {
				if t := r.Topics.ByID(o.Topic); t != nil && o.Start >= 0 {
					at := group.TopicPartition{Topic: t.Name, Partition: o.Partition}
					all, of = append(all, groupLag{id, at, batch.Offset(o.Start + o.Finished), batch.NoOffset}), append(of, o)
				}
			}
		}
	}
	return all, of
}
