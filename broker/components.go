package broker

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	shareremote "github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/recovery/repair"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/wire"
)

// components are what a broker opens after it has joined its cluster. Until they are published, it serves only the calls of the
// quorum and the controller, and stays fenced.
type components struct {
	topics   *topics.Manager
	handlers *api.Server
	schemas  *registry.Registry
	tier     *tier.Manager // nil without tiered storage
	shares   *shareremote.Server
	repairer *repair.Repairer
	repairs  *repair.Server
	verifier *verify.Verifier
}

// whenServing returns the handler of some calls, which fail with errStarting until the components are published.
func (o *membership) whenServing(of func(*components) callHandler) callHandler {
	return func(ctx context.Context, call int8, body []byte) ([]byte, error) {
		if local := o.local.Load(); local != nil {
			return of(local)(ctx, call, body)
		}
		return nil, errStarting
	}
}

type callHandler = func(ctx context.Context, call int8, body []byte) ([]byte, error)

var errStarting = transport.Reject(wire.CodeBrokerNotAvailable, errors.New("the broker is starting"))

// serveRepair answers that a starting broker has no replicas. A caller of release 0.9 would take an error to mean that
// they are intact.
func (o *membership) serveRepair(ctx context.Context, call int8, body []byte) ([]byte, error) {
	var repairs *repair.Server
	if local := o.local.Load(); local != nil {
		repairs = local.repairs
	}
	return repairs.Handle(ctx, call, body)
}

// createTopic creates a topic on behalf of another broker. It is not an error if the topic exists.
func (o *membership) createTopic(ctx context.Context, spec rpc.TopicSpec) error {
	local := o.local.Load()
	if local == nil {
		return meta.ErrNotController
	}
	if _, err := local.topics.Create(ctx, topics.Spec(spec)); err != nil && !errors.Is(err, topics.ErrExists) {
		return err
	}
	return nil
}

// serveForwarded handles a client request that another broker has forwarded.
func (o *membership) serveForwarded(ctx context.Context, who rpc.Caller, request []byte) ([]byte, error) {
	if local := o.local.Load(); local != nil {
		return local.handlers.Forwarded(ctx, who, request)
	}
	return nil, meta.ErrNotController
}

// partitions is what the cluster asks of the local partitions.
type partitions interface {
	lifecycle.Partitions
	Await(ctx context.Context, index uint64) error
	Logs(all []decisions.Leadership) map[decisions.Leadership]decisions.Log
	ResolveConflict(decisions.Objection)
	DescribeReplicas(rpc.DiskQuery, *rpc.Disk)
}

// partitions returns the topics once the components are published.
func (o *membership) partitions() partitions {
	if local := o.local.Load(); local != nil {
		return local.topics
	}
	return noPartitions{}
}

// noPartitions are those of a starting broker. It serves no client that a change could be missing for, and a follower whose
// conflict it ignores objects again.
type noPartitions struct{}

func (noPartitions) Await(context.Context, uint64) error                                { return nil }
func (noPartitions) Logs([]decisions.Leadership) map[decisions.Leadership]decisions.Log { return nil }
func (noPartitions) ResolveConflict(decisions.Objection)                                {}
func (noPartitions) DescribeReplicas(rpc.DiskQuery, *rpc.Disk)                          {}
func (noPartitions) Writable(decisions.Partition) bool                                  { return false }
func (noPartitions) AbortTransfer([]decisions.Leadership)                               {}
func (noPartitions) Depose()                                                            {}
func (noPartitions) PrepareTransfer(_ context.Context, all []decisions.Leadership) []bool {
	return make([]bool, len(all))
}

// PrepareTransfer implements lifecycle.Partitions.
func (o *membership) PrepareTransfer(ctx context.Context, all []decisions.Leadership) []bool {
	return o.partitions().PrepareTransfer(ctx, all)
}

// Writable implements lifecycle.Partitions.
func (o *membership) Writable(p decisions.Partition) bool { return o.partitions().Writable(p) }

// AbortTransfer implements lifecycle.Partitions.
func (o *membership) AbortTransfer(all []decisions.Leadership) { o.partitions().AbortTransfer(all) }

// Depose implements lifecycle.Partitions.
func (o *membership) Depose() { o.partitions().Depose() }
