package wire

// AlterReplicaLogDirsRequest moves replicas between the log directories of the receiving broker (KIP-113).
type AlterReplicaLogDirsRequest struct {
	Dirs []AlterReplicaLogDirsRequestDir
}

// AlterReplicaLogDirsRequestDir is a destination directory with the partitions to move there.
type AlterReplicaLogDirsRequestDir struct {
	Path   string // absolute
	Topics []AlterReplicaLogDirsRequestTopic
}

// AlterReplicaLogDirsRequestTopic is one topic of an AlterReplicaLogDirsRequest.
type AlterReplicaLogDirsRequestTopic struct {
	Name       string
	Partitions []int32
}

// Key returns KeyAlterReplicaLogDirs.
func (*AlterReplicaLogDirsRequest) Key() Key { return KeyAlterReplicaLogDirs }

// Default sets Kafka's defaults.
func (r *AlterReplicaLogDirsRequest) Default() { *r = AlterReplicaLogDirsRequest{} }

func (r *AlterReplicaLogDirsRequest) visit(v *visitor) {
	array(v, &r.Dirs, 3, (*AlterReplicaLogDirsRequestDir).visit)
	v.tags()
}

func (d *AlterReplicaLogDirsRequestDir) visit(v *visitor) {
	v.str(&d.Path)
	array(v, &d.Topics, 3, (*AlterReplicaLogDirsRequestTopic).visit)
	v.tags()
}

func (t *AlterReplicaLogDirsRequestTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.int32s(&t.Partitions)
	v.tags()
}

// AlterReplicaLogDirsResponse is the response to an AlterReplicaLogDirsRequest.
type AlterReplicaLogDirsResponse struct {
	ThrottleTimeMs int32
	Results        []AlterReplicaLogDirsResponseResult
}

// AlterReplicaLogDirsResponseResult is one topic in an
// AlterReplicaLogDirsResponse.
type AlterReplicaLogDirsResponseResult struct {
	TopicName  string
	Partitions []AlterReplicaLogDirsResponsePartition
}

// AlterReplicaLogDirsResponsePartition is the result for one partition.
type AlterReplicaLogDirsResponsePartition struct {
	PartitionIndex int32
	ErrorCode      ErrorCode
}

// Key returns KeyAlterReplicaLogDirs.
func (*AlterReplicaLogDirsResponse) Key() Key { return KeyAlterReplicaLogDirs }

// Default sets Kafka's defaults.
func (r *AlterReplicaLogDirsResponse) Default() { *r = AlterReplicaLogDirsResponse{} }

func (r *AlterReplicaLogDirsResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	array(v, &r.Results, 3, (*AlterReplicaLogDirsResponseResult).visit)
	v.tags()
}

func (r *AlterReplicaLogDirsResponseResult) visit(v *visitor) {
	v.str(&r.TopicName)
	array(v, &r.Partitions, 6, (*AlterReplicaLogDirsResponsePartition).visit)
	v.tags()
}

func (p *AlterReplicaLogDirsResponsePartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.code(&p.ErrorCode)
	v.tags()
}
