package api

import (
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// Disk is the broker's one data directory.
type Disk struct {
	Dir   string
	Usage func() (total, usable int64) // of its file system, in bytes; -1 if unknown
	Err   func() error                 // why it has failed, or nil

	MaxReplicas func() int // how many replicas the broker can hold now; may be nil
}

// describeLogDirs describes the data directory and the sizes of the requested replicas, or of all.
func describeLogDirs(r *request) (listen.Pending, error) {
	var req wire.DescribeLogDirsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorizeCluster(acl.Describe); denied != nil {
		return r.respond(&wire.DescribeLogDirsResponse{ErrorCode: r.s.codeOf(denied)}), nil
	}

	out := wire.DescribeLogDirsResponseResult{LogDir: r.s.Disk.Dir}
	out.TotalBytes, out.UsableBytes = r.s.Disk.Usage()
	out.IsCordoned = r.s.Cluster != nil && r.s.Store.Image().Cordoned(r.s.NodeID)
	out.ErrorCode = r.s.codeOf(r.s.Disk.Err())

	if req.Topics == nil {
		for _, t := range r.s.Topics.All() {
			out.Topics = appendSizes(out.Topics, t, nil)
		}
	}
	requested := mergeByTopic(req.Topics, func(t wire.DescribeLogDirsRequestTopic) (string, []int32) { return t.Name, t.Partitions })
	for _, in := range requested {
		if t := r.s.Topics.Topic(in.topic); t != nil {
			out.Topics = appendSizes(out.Topics, t, in.indexes)
		}
	}

	return r.respond(&wire.DescribeLogDirsResponse{Results: []wire.DescribeLogDirsResponseResult{out}}), nil
}

// appendSizes adds the sizes of a topic's online partitions, restricted to only unless that is nil.
func appendSizes(to []wire.DescribeLogDirsResponseTopic, t *topics.Topic, only map[int32]bool) []wire.DescribeLogDirsResponseTopic {
	out := wire.DescribeLogDirsResponseTopic{Name: t.Name}
	for i := range int32(t.Partitions) {
		if only != nil && !only[i] {
			continue
		}
		if p, err := t.Partition(i); err == nil {
			out.Partitions = append(out.Partitions,
				wire.DescribeLogDirsResponsePartition{PartitionIndex: i, PartitionSize: p.Log().SizeBytes()})
		}
	}
	if len(out.Partitions) == 0 {
		return to
	}
	return append(to, out)
}
