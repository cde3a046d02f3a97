package metrics

import "github.com/streambus/streambus/broker/internal/tier"

func (e *emitter) tier(m *tier.Manager) {
	if m == nil {
		return
	}
	s := m.Stats()
	e.flag("streambus_remote_enabled", s.Enabled)
	e.num("streambus_remote_upload_overdue_seconds", s.Overdue.Seconds())
	e.num("streambus_remote_cache_bytes", float64(s.CacheBytes))
	e.num("streambus_remote_cache_limit_bytes", float64(s.CacheLimit))
	e.many(func(e *emitter) {
		for name, t := range s.Topics {
			e.num("streambus_remote_upload_lag_seconds", t.Lag.Seconds(), name)
			e.num("streambus_remote_upload_lag_bytes", float64(t.LagBytes), name)
			e.num("streambus_remote_size_bytes", float64(t.RemoteBytes), name)
			for direction, r := range map[string]tier.Requests{"upload": t.Uploads, "download": t.Downloads} {
				e.num("streambus_remote_requests_total", float64(r.Total), name, direction)
				e.num("streambus_remote_errors_total", float64(r.Failed), name, direction)
				e.num("streambus_remote_bytes_total", float64(r.Bytes), name, direction)
			}
		}
	})
}

func (e *emitter) kafkaTier(m *tier.Manager) {
	if m == nil {
		return
	}
	const prefix = "kafka_server_brokertopicmetrics_remote"
	all := m.Stats().Topics
	e.many(func(e *emitter) {
		for name, t := range all {
			e.num(prefix+"copylagbytes", float64(t.LagBytes), name)
			e.num(prefix+"copylagsegments", float64(t.LagObjects), name)
			e.num(prefix+"logsizebytes", float64(t.RemoteBytes), name)
			e.num(prefix+"copyrequests_total", float64(t.Uploads.Total), name)
			e.num(prefix+"copyerrors_total", float64(t.Uploads.Failed), name)
			e.num(prefix+"copybytes_total", float64(t.Uploads.Bytes), name)
			e.num(prefix+"fetchrequests_total", float64(t.Downloads.Total), name)
			e.num(prefix+"fetcherrors_total", float64(t.Downloads.Failed), name)
			e.num(prefix+"fetchbytes_total", float64(t.Downloads.Bytes), name)
		}
	})
}
