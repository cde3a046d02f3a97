package web

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// bucketSummary is the overview's part on tiered storage.
type bucketSummary struct {
	admin.Bucket
	Lag, BackupAge time.Duration // the age is negative without a backup
	RemoteBytes    int64
}

// bucketTimeout keeps a hung broker from delaying the overview, which reports that broker anyway.
const bucketTimeout = 2 * time.Second

// bucket returns nil if the cluster has none, or the user may not see it.
func (r *request) bucket() *bucketSummary {
	if !r.console.Tiered || !r.may(permission{acl.DescribeConfigs, acl.Cluster, acl.ClusterName}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, bucketTimeout)
	defer cancel()
	b, err := r.admin.Bucket(ctx)
	r.warn(err)
	if err != nil {
		return nil
	}
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	s := &bucketSummary{Bucket: b, Lag: seconds(b.LagSeconds), BackupAge: seconds(b.BackupAgeSeconds)}
	for _, t := range b.Topics {
		s.RemoteBytes += t.RemoteBytes
	}
	return s
}
