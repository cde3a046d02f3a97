package metrics

// Verification describes the comparisons of replicas.
type Verification struct {
	Divergent int              // partitions that this broker leads
	Results   map[string]int64 // comparisons by their result
	ReadBytes int64
}

func (e *emitter) verification(r *Sources) {
	if r.Cluster == nil || r.Cluster.Verification == nil {
		return
	}
	v := r.Cluster.Verification()
	e.num("streambus_partitions_divergent", float64(v.Divergent))
	for result, n := range v.Results {
		e.num("streambus_replica_verifications_total", float64(n), result)
	}
	e.num("streambus_replica_verification_read_bytes_total", float64(v.ReadBytes))
}
