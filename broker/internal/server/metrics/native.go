package metrics

import (
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// native fills /metrics.
func (g *Gatherer) native(e *emitter) {
	e.num("streambus_build_info", 1, g.version, g.goVersion)
	at := g.state()
	for _, s := range states {
		e.flag("streambus_up_state", s == at, string(s))
	}
	e.flag("streambus_ready", at == Ready)
	r := g.sources.Load()
	if r == nil {
		return
	}
	e.requests(r.Requests)
	for a, n := range r.Audit.Denials {
		e.num("streambus_denied_total", float64(n), a.Type.String(), a.Op.String())
	}
	for l, n := range r.Audit.Logins() {
		result := "done"
		if l.Failed {
			result = "failed"
		}
		e.num("streambus_logins_total", float64(n), l.Listener, l.Mechanism, result)
	}
	e.listener(r)
	local := e.topics(r)
	e.stalls(&g.stalls, r.Topics.All())
	e.unflushed(r.Topics.All())
	e.replicas(r, local)
	e.capacity(r, local)
	e.cluster(r.cluster(local))
	e.engine(r.Engine.Stats())
	size := int64(-1)
	if r.DiskUsage != nil {
		size, _ = r.DiskUsage()
	}
	e.num("streambus_disk_size_bytes", float64(size))
	e.num("streambus_disk_unanswered_seconds", r.Engine.Flushing().Seconds())
	e.groups(r)
	e.shares(r)
	e.schemas(r)
	e.tier(r.Tier)
	e.backups(r)
	e.verification(r)
}

func (e *emitter) requests(r *Requests) {
	for k, c := range r.all {
		name := k.String()
		e.num("streambus_requests_total", float64(r.Of(k).Total), name)
		e.num("streambus_requests_in_flight", float64(c.inFlight.Load()), name)
		e.seconds("streambus_request_seconds", c.time.Snapshot(), name)
		for i := range c.codes {
			if n := c.codes[i].Load(); n > 0 && i+minCode != int(wire.CodeNone) {
				e.num("streambus_request_errors_total", float64(n), name, wire.ErrorCode(i+minCode).String())
			}
		}
	}
	e.seconds("streambus_produce_phase_seconds", r.Produce.Queue.Snapshot(), "queue")
	e.seconds("streambus_produce_phase_seconds", r.Produce.Flush.Snapshot(), "flush")
	e.seconds("streambus_produce_phase_seconds", r.Produce.Replication.Snapshot(), "replication")
	e.seconds("streambus_produce_phase_seconds", r.Produce.Response.Snapshot(), "response")
	e.num("streambus_requests_malformed_total", float64(r.Malformed.Load()))
	e.num("streambus_requests_unanswered_total", float64(r.Unanswered.Load()))
}

func (e *emitter) listener(r *Sources) {
	s := r.Listen.Stats()
	e.num("streambus_connections", float64(s.Conns))
	e.num("streambus_connections_limit", float64(s.MaxConns))
	e.num("streambus_connections_accepted_total", float64(s.Accepted))
	e.num("streambus_connections_refused_total", float64(s.Refused))
	e.num("streambus_connection_panics_total", float64(s.Panics)+float64(r.Requests.Panics.Load()))
	e.num("streambus_received_bytes_total", float64(s.ReceivedBytes))
	e.num("streambus_sent_bytes_total", float64(s.CopiedBytes), "memory")
	e.num("streambus_sent_bytes_total", float64(s.SendfileBytes), "file")
	e.num("streambus_request_memory_bytes", float64(s.BudgetUsed))
	e.num("streambus_request_memory_limit_bytes", float64(s.BudgetBytes))
	e.num("streambus_request_memory_waiting", float64(s.BudgetWaiting))
	e.num("streambus_socket_memory_bytes", float64(s.SocketUsed))
	e.num("streambus_socket_memory_limit_bytes", float64(s.SocketBytes))
	if r.Responses != nil {
		m := r.Responses.Stats()
		e.num("streambus_response_memory_bytes", float64(m.Used))
		e.num("streambus_response_memory_limit_bytes", float64(m.Size))
		e.num("streambus_response_memory_waiting", float64(m.Waiting))
		e.num("streambus_response_memory_refusals_total", float64(m.Refusals))
		e.num("streambus_response_memory_evictions_total", float64(m.Evictions))
	}
	for _, h := range s.Handshakes {
		e.num("streambus_tls_handshakes_total", float64(h.Done), h.Listener, "done")
		e.num("streambus_tls_handshakes_total", float64(h.Failed), h.Listener, "failed")
	}
	if r.SigningKeys != nil {
		for _, k := range r.SigningKeys() {
			e.num("streambus_oauth_signing_keys", float64(k.Keys), k.Listener)
			e.flag("streambus_oauth_refresh_failed", k.RefreshFailed, k.Listener)
		}
	}
	if r.Certificates == nil {
		return
	}
	for _, c := range r.Certificates() {
		e.num("streambus_tls_certificate_expiry_timestamp_seconds", float64(c.Server.Unix()), c.Listener, "server")
		e.num("streambus_tls_certificate_lifetime_seconds", c.ServerLifetime.Seconds(), c.Listener, "server")
		if !c.CA.IsZero() {
			e.num("streambus_tls_certificate_expiry_timestamp_seconds", float64(c.CA.Unix()), c.Listener, "ca")
			e.num("streambus_tls_certificate_lifetime_seconds", c.CALifetime.Seconds(), c.Listener, "ca")
		}
		e.flag("streambus_tls_reload_failed", c.ReloadFailed, c.Listener)
		e.flag("streambus_tls_certificate_expired", c.Expired, c.Listener)
		e.num("streambus_tls_replaced_ca_expiry_timestamp_seconds", float64(max(c.ReplacedCA.Unix(), 0)), c.Listener)
	}
}

func (e *emitter) topics(r *Sources) replicaStats {
	all, local := readTopics(r, r.Topics.All())
	e.many(func(e *emitter) {
		for _, t := range all {
			e.num("streambus_produced_records_total", float64(t.traffic.Records), t.Name)
			e.num("streambus_produced_bytes_total", float64(t.traffic.BytesIn), t.Name)
			e.num("streambus_fetched_bytes_total", float64(t.traffic.BytesOut), t.Name)
			for _, p := range t.replicas {
				at := itoa(p.index)
				e.num("streambus_partition_start_offset", float64(p.start), t.Name, at)
				e.num("streambus_partition_end_offset", float64(p.high), t.Name, at)
				e.num("streambus_partition_size_bytes", float64(p.bytes), t.Name, at)
			}
		}
	})
	e.num("streambus_topics", float64(len(all)))
	return local
}

func (e *emitter) replicas(r *Sources, local replicaStats) {
	e.num("streambus_partitions", float64(local.total-local.offline))
	e.num("streambus_partitions_offline", float64(local.offline))
	e.num("streambus_partitions_led", float64(local.led))
	e.num("streambus_partitions_catching_up", float64(local.outOfSync))
	e.num("streambus_partitions_under_replicated", float64(local.underReplicated))
	e.num("streambus_partitions_under_min_isr", float64(local.underMinISR))
	e.num("streambus_leader_changes_total", float64(r.Topics.Changes.Leaders.Load()))
	e.num("streambus_isr_shrinks_total", float64(r.Topics.Changes.Shrinks.Load()))
	e.num("streambus_isr_expands_total", float64(r.Topics.Changes.Expands.Load()))
	e.num("streambus_replication_received_bytes_total", r.received())
	e.num("streambus_replication_sent_bytes_total", float64(r.Requests.Followers.Sent.Load()))
}

func (e *emitter) capacity(r *Sources, local replicaStats) {
	if r.Image == nil {
		return
	}
	report := func(resource string, used, limit int64) {
		e.num("streambus_capacity_used", float64(used), resource)
		e.num("streambus_capacity_limit", float64(limit), resource)
	}
	report("replicas", int64(local.total), int64(r.MaxReplicas()))
	report("segments", int64(r.Engine.OpenSegments()), int64(r.Capacity.Segments()))
	mappings, mapBudget := disk.MapBudget()
	report("mappings", mappings, mapBudget)
	producers := r.Engine.ProducerPool()
	report("producers", producers.Used, producers.Limit)
	s := r.State
	report("state_bytes", s.Used(), s.Limit)
	report("metadata_bytes", s.UsedBy(memory.Metadata), s.Limit)
	report("group_bytes", s.UsedBy(memory.Groups), s.Limit)
	report("member_bytes", s.UsedBy(memory.Members), s.Limit)
	report("transactional_id_bytes", s.UsedBy(memory.TransactionalIDs), s.Limit)
	report("transaction_bytes", s.UsedBy(memory.Transactions), s.Limit)
}

func (e *emitter) cluster(c clusterStats) {
	e.flag("streambus_controller", c.isController)
	e.flag("streambus_controller_known", c.hasController)
	e.flag("streambus_fenced", c.fenced)
	e.flag("streambus_demoted", c.demoted)
	e.num("streambus_brokers", c.ifController(c.brokers), "active")
	e.num("streambus_brokers", c.ifController(c.fencedBrokers), "fenced")
	e.num("streambus_partitions_leaderless", c.reportedLeaderless())
	e.num("streambus_partitions_low_replication_factor", c.ifController(c.redundancy.LowFactor))
	e.num("streambus_partitions_in_too_few_racks", c.ifController(c.redundancy.FewRacks))
	e.num("streambus_partitions_reassigning", c.ifController(c.redundancy.Reassigning))
	for _, s := range decisions.States {
		e.flag("streambus_autopilot_state", s == c.autopilot, string(s))
	}
}

func (e *emitter) engine(s engine.Stats) {
	e.committed("fsync", s.Logged)
	e.committed("page_cache", s.Unlogged)
	e.num("streambus_commit_queue_limit_bytes", float64(s.QueueLimitBytes))
	e.num("streambus_written_once_bytes_total", float64(s.DirectBytes), "direct")
	e.num("streambus_written_once_bytes_total", float64(s.BufferedOnceBytes), "buffered")
	e.num("streambus_written_once_threshold_bytes", float64(s.Decisions.WriteOnceBytes))
	e.num("streambus_written_twice_limit_bytes_per_second", float64(s.Decisions.WriteTwiceLimit))
	e.num("streambus_commit_interval_seconds", s.Disk.Interval.Seconds())
	e.num("streambus_disk_needed_bytes_per_second", float64(s.Disk.NeededBytesPerSecond))
	e.num("streambus_commit_group_limit_bytes", float64(s.Decisions.GroupLimitBytes))
	e.num("streambus_commit_delays_total", float64(s.Decisions.DelayedGroups))
	e.num("streambus_commit_file_bytes", float64(s.Decisions.CommitFileBytes))
	e.flag("streambus_commit_linked_syncs", s.Decisions.LinkedSyncs)
	for _, b := range s.Background {
		e.num("streambus_background_bytes_total", float64(b.Bytes), b.Task)
		e.num("streambus_background_urgent_bytes_total", float64(b.UrgentBytes), b.Task)
		e.num("streambus_background_delay_seconds_total", b.Delayed.Seconds(), b.Task)
	}
	e.num("streambus_tail_cache_bytes", float64(s.SmallCacheUsed), "small")
	e.num("streambus_tail_cache_bytes", float64(s.LargeCacheUsed), "large")
	e.num("streambus_log_reads_total", float64(s.CachedReads), "cache")
	e.num("streambus_log_reads_total", float64(s.FileReads), "segment")
	e.num("streambus_write_stage_busy_seconds_total", s.Logged.Busy.Seconds(), "commit")
	e.num("streambus_write_stage_busy_seconds_total", s.Unlogged.Busy.Seconds(), "page_cache_commit")
	e.num("streambus_write_stage_busy_seconds_total", s.BehindBusy.Seconds(), "write_behind")
	e.num("streambus_write_behind_bytes", float64(s.BehindBytes))
	e.num("streambus_write_behind_limit_bytes", float64(s.BehindLimitBytes))
	e.num("streambus_replay_bytes", float64(s.ReplayBytes))
	e.num("streambus_commit_room_bytes", float64(s.CommitRoomBytes))
	e.num("streambus_checkpoints_total", float64(s.Checkpoints))
	last := 0.0
	if !s.LastCheckpoint.IsZero() {
		last = float64(s.LastCheckpoint.UnixMilli()) / 1e3
	}
	e.num("streambus_last_checkpoint_timestamp_seconds", last)
	e.num("streambus_logs", float64(s.Logs))
	e.num("streambus_segments", float64(s.Sealed), "sealed")
	e.num("streambus_segments", float64(s.Segments-s.Sealed), "open")
	e.num("streambus_segment_bytes", float64(s.SegmentBytes))
	e.num("streambus_compactions_total", float64(s.Compactions))
	e.num("streambus_compaction_backlog_bytes", float64(s.CompactionBacklogBytes))
	e.num("streambus_compaction_backlog_seconds", s.CompactionBacklogAge.Seconds())
	e.num("streambus_compaction_read_bytes_total", float64(s.CompactedIn))
	e.num("streambus_compaction_kept_bytes_total", float64(s.CompactedOut))
	e.num("streambus_compaction_removed_records_total", float64(s.CompactedRecords))
	e.num("streambus_clock_jump_seconds", s.ClockJump.Seconds())
	e.num("streambus_scrubs_total", float64(s.Scrubs))
	e.num("streambus_scrubbed_bytes_total", float64(s.ScrubbedBytes))
	e.num("streambus_set_aside_bytes", float64(s.SetAsideBytes))
	e.num("streambus_set_aside_last_copies", float64(s.LastCopies))
	e.num("streambus_damaged_stretches", float64(s.Damaged))
	e.num("streambus_repaired_ranges_total", float64(s.Repaired))
	e.num("streambus_disk_full_refusals_total", float64(s.FullRefusals))
	e.num("streambus_scarce_refusals_total", float64(s.ScarceRefusals))
	e.num("streambus_disk_free_bytes", float64(s.FreeBytes))
	e.num("streambus_disk_reserve_bytes", float64(s.ReserveBytes))
	e.flag("streambus_disk_failed", s.Failed)
}

func (e *emitter) committed(how string, c engine.Committed) {
	e.num("streambus_commit_groups_total", float64(c.Groups), how)
	e.num("streambus_commit_batches_total", float64(c.Batches), how)
	e.num("streambus_commit_bytes_total", float64(c.Bytes), how)
	e.seconds("streambus_commit_seconds", c.Flush, how)
	e.num("streambus_commit_queue_bytes", float64(c.QueuedBytes), how)
}

func (e *emitter) groups(r *Sources) {
	members, by := 0, map[string]int{}
	for _, g := range groupStats(r) {
		members += g.Members
		by[g.State]++
	}
	for _, s := range group.States() {
		e.num("streambus_groups", float64(by[s]), s)
	}
	e.num("streambus_group_members", float64(members))
	omitted := commits(r, func(groupLag) {})
	e.num("streambus_group_series_left_out", float64(omitted))
}
