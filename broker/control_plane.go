package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/registry"
)

// controlPlane is how the components other than package api reach the controller and the other brokers. membership and
// standalone implement it.
type controlPlane interface {
	// users returns the store of SCRAM credentials.
	users() users
	// overflowOf is meta.Overflow for admission.
	overflowOf(broker int32) int
	// commitPointers returns once the local metadata has the pointers that the controller accepted.
	commitPointers(ctx context.Context, all rpc.PointerCommits) (rpc.PointerResults, error)
	// tellOthers sends idempotent calls to every other broker, and skips a broker after its first failure.
	tellOthers(ctx context.Context, call int8, requests []rpc.Message)
	// registryCluster returns registry.Options.Cluster.
	registryCluster() registry.Cluster
}

// standalone is the controlPlane of a broker that is its own controller.
type standalone struct {
	store    *meta.Store
	overflow func(*meta.Store) int
}

func (s standalone) users() users                                  { return s.store.Users() }
func (s standalone) overflowOf(int32) int                          { return s.overflow(s.store) }
func (standalone) tellOthers(context.Context, int8, []rpc.Message) {}
func (standalone) registryCluster() registry.Cluster               { return nil }

func (s standalone) commitPointers(ctx context.Context, all rpc.PointerCommits) (rpc.PointerResults, error) {
	return controller.CommitPointers(ctx, s.store, all)
}

func (o *membership) users() users { return o.cluster.Peers }
func (o *membership) overflowOf(broker int32) int {
	return o.cluster.Controller.Reported().Overflow(broker)
}

func (o *membership) registryCluster() registry.Cluster {
	return registryPeers{o.cluster.Peers, o.cluster.Detector}
}

func (o *membership) commitPointers(ctx context.Context, all rpc.PointerCommits) (result rpc.PointerResults, err error) {
	if err := o.cluster.Peers.CallController(ctx, rpc.CallCommitPointers, all, &result); err != nil {
		return rpc.PointerResults{}, err
	}
	return result, o.store.Await(ctx, result.Index)
}

func (o *membership) tellOthers(ctx context.Context, call int8, requests []rpc.Message) {
	for _, other := range o.cluster.Peers.Others() {
		for _, request := range requests {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			_, err := o.cluster.Peers.Call(ctx, other, call, request)
			cancel()
			if err != nil {
				break
			}
		}
	}
}
