package metrics

import "time"

// Backups describes the cluster's backups as this broker knows them.
type Backups struct {
	Age            time.Duration
	Detached       bool
	MissingObjects int64
	Failing        int
	CheckFailed    bool
}

func (e *emitter) backups(r *Sources) {
	if r.Backups == nil {
		return
	}
	if b := r.Backups(); b != nil {
		e.num("streambus_backup_age_seconds", b.Age.Seconds())
		e.flag("streambus_bucket_detached", b.Detached)
		e.num("streambus_bucket_missing_objects", float64(b.MissingObjects))
		e.num("streambus_bucket_failing_jobs", float64(b.Failing))
		e.flag("streambus_bucket_check_failed", b.CheckFailed)
	}
}
