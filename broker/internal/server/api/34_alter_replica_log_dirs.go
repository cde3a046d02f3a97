package api

import (
	"errors"
	"path/filepath"

	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// alterReplicaLogDirs accepts only the directory that the replica is already in, since a broker has one data directory.
// It also deletes old copies (package setaside).
func alterReplicaLogDirs(r *request) (listen.Pending, error) {
	var req wire.AlterReplicaLogDirsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	denied := r.authorizeCluster(acl.Alter)
	r.catchUp()
	resp := new(wire.AlterReplicaLogDirsResponse)
	for _, dir := range req.Dirs {
		here := filepath.Clean(dir.Path) == filepath.Clean(r.s.Disk.Dir)
		for _, t := range dir.Topics {
			out := wire.AlterReplicaLogDirsResponseResult{TopicName: t.Name,
				Partitions: make([]wire.AlterReplicaLogDirsResponsePartition, len(t.Partitions))}
			for i, p := range t.Partitions {
				code := wire.CodeLogDirNotFound
				if denied != nil {
					code = r.s.codeOf(denied)
				} else if dir.Path == setaside.DeleteDir {
					code = deleteCopy(r, t.Name)
				} else if here {
					code = r.hostsReplica(t.Name, p)
				}
				out.Partitions[i] = wire.AlterReplicaLogDirsResponsePartition{PartitionIndex: p, ErrorCode: code}
			}
			resp.Results = append(resp.Results, out)
		}
	}
	return r.respond(resp), nil
}

// hostsReplica returns no error if this broker has a replica of the partition, as its leader or as a follower.
func (r *request) hostsReplica(topic string, index int32) wire.ErrorCode {
	t, err := r.s.metadata.topic([]byte(topic), wire.UUID{}, false)
	if err == nil {
		_, err = t.Partition(index)
	}
	if errors.Is(err, partition.ErrNotLeader) {
		return wire.CodeReplicaNotAvailable
	}
	return r.s.codeOf(err)
}
