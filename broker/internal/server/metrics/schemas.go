package metrics

// Schemas describes this broker's state of the schema registry.
type Schemas struct {
	Subjects, Versions, Skipped int
	Bytes, MaxBytes             int64
	Rejected                    uint64
}

func (e *emitter) schemas(r *Sources) {
	var s Schemas
	if r.Schemas != nil {
		s = r.Schemas()
	}
	e.num("streambus_schema_subjects", float64(s.Subjects))
	e.num("streambus_schema_versions", float64(s.Versions))
	e.num("streambus_schema_bytes", float64(s.Bytes))
	e.num("streambus_schema_limit_bytes", float64(s.MaxBytes))
	e.num("streambus_schema_skipped_records", float64(s.Skipped))
	e.num("streambus_schema_rejected_batches_total", float64(s.Rejected))
}
