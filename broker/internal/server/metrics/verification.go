package metrics

import "github.com/streambus/streambus/broker/internal/replicas/verify/status"

// Verification describes the comparisons of replicas.
type Verification struct {
	Divergent int              // partitions that this broker leads
	Results   map[string]int64 // comparisons by their result
	ReadBytes int64
}

// verification reports zeros for a standalone broker.
func (e *emitter) verification(r *Sources) {
	var v Verification
	if r.Cluster != nil && r.Cluster.Verification != nil {
		v = r.Cluster.Verification()
	}
	e.num("streambus_partitions_divergent", float64(v.Divergent))
	for _, result := range []string{status.Agree, status.Differ, status.Corrupt, status.Incomplete} {
		e.num("streambus_replica_verifications_total", float64(v.Results[result]), result)
	}
	e.num("streambus_replica_verification_read_bytes_total", float64(v.ReadBytes))
}
