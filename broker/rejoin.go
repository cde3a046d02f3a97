package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/recovery/metalog"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// A member whose metadata log is corrupt, or older than the quorum knows it, has forgotten its Raft votes. One whose log
// has diverged from the quorum's cannot follow it. Either rejoins as a new Raft member on the same disk, and so keeps its
// partitions, except that a diverged one replicates again those that another broker leads.

// errRejoining means that an earlier start replaced the metadata log, and stopped before it had the quorum's.
var errRejoining = errors.New("the metadata log is empty, but the data directory belongs to a cluster")

// openMember opens a cluster member's metadata, replacing it if necessary, and joins the cluster.
func (b *Broker) openMember(ctx context.Context, l config.Listener, live *config.Live) (*meta.Store, error) {
	fs, dir := cmp.Or[disk.FS](b.o.FS, disk.OS{}), b.o.Config.DataDir()
	if x := b.listeners.certificate(l.Name); x != nil {
		x.OpenTrust(b.o.Config, b.o.FS, b.o.Logger, b.tasks)
	}
	var rejoin *metalog.MemberRecord
	diverged := false // also assumed after an interrupted replacement, whose cause is unknown
	store, err := b.openMemberStore(ctx, meta.UUID{})
	switch record := metalog.ReadMemberFile(fs, dir); {
	case errors.Is(err, engine.ErrCorrupt) && record == nil:
		return nil, metalog.LostMemberError(dir, err)
	case errors.Is(err, engine.ErrCorrupt):
		rejoin = record
	case err != nil:
		return nil, err
	case record != nil && store.Image().ClusterID == (meta.UUID{}):
		rejoin, err, diverged = record, errRejoining, true
	default:
		diverged = record != nil && record.Directory != store.Member().Directory()
		if err = b.joinCluster(ctx, l, live, store, nil); quorum.MustRejoin(err) {
			why := errors.New("it lacks entries that this broker had acknowledged, as in an old copy of the data directory")
			if errors.Is(err, quorum.ErrDiverged) {
				diverged = true
				why = errors.New("it has committed entries that the quorum has lost, as when the other voters run on older copies of their data directories")
			}
			if rejoin, err = b.abandonJoin(ctx, store); err == nil && record == nil {
				err = metalog.WriteMemberFile(fs, dir, rejoin) // only the file tells the next start that a replacement was interrupted
			}
			if err != nil {
				return nil, err
			}
			err = why
		}
	}
	if rejoin != nil {
		if store, err = b.replaceMetadata(ctx, l, rejoin, diverged, err); err == nil {
			err = b.joinCluster(ctx, l, live, store, rejoin.Peers)
		}
	}
	if err == nil && diverged {
		err = metalog.SetAsideUnassigned(ctx, b.engine, store, b.membership.node(), b.o.Logger)
	}
	if err != nil {
		return nil, err
	}
	b.memberFile = metalog.NewMemberFile(fs, dir, store)
	return store, nil
}

// openMemberStore opens the metadata log. A new one gets a directory ID on the disk of predecessor, unless that is zero.
func (b *Broker) openMemberStore(ctx context.Context, predecessor meta.UUID) (_ *meta.Store, err error) {
	if b.metadataLog, err = partition.Open(b.engine, metalog.Name, 0, meta.LogOptions()); err != nil {
		return nil, err
	}
	return meta.OpenSuccessor(ctx, b.metadataLog, predecessor, func(err error) {
		b.o.Logger.Error("cannot apply cluster metadata written by a newer release; upgrade this broker", "err", err)
	})
}

// abandonJoin undoes a joinCluster that has revealed a rollback of the disk, and describes the member.
func (b *Broker) abandonJoin(ctx context.Context, store *meta.Store) (*metalog.MemberRecord, error) {
	b.engine.SuspectAll()
	err := errors.Join(b.membership.close(), b.listeners.close())
	b.membership = nil
	hosted, lockErr := store.Member().Hosted(ctx)
	if err = errors.Join(err, lockErr); err != nil {
		return nil, err
	}
	return metalog.NewMemberRecord(store, hosted), nil
}

// replaceMetadata sets the metadata log aside and starts an empty one, once the cluster has shown that it has a
// controller without this broker. why is what is wrong with the log.
func (b *Broker) replaceMetadata(ctx context.Context, l config.Listener, r *metalog.MemberRecord, diverged bool, why error) (*meta.Store, error) {
	if len(r.Peers) == 0 {
		return nil, metalog.LostError(b.o.Config.DataDir(), why)
	}
	b.o.Logger.Error("the metadata log is damaged; this broker replaces it when the other brokers have a controller, and keeps "+
		"its partitions. If they cannot elect one, run `streambus log repair --new-quorum` on one of them", "err", why)
	if err := b.awaitController(ctx, l, r); err != nil {
		return nil, err
	}
	if diverged { // first, because no later start can tell without the old metadata log
		if err := metalog.MarkDiverged(b.engine); err != nil {
			return nil, err
		}
	}
	if b.metadataLog != nil {
		b.metadataLog.Close()
	}
	if err := metalog.SetAside(b.engine, r, b.o.Logger); err != nil {
		return nil, err
	}
	store, err := b.openMemberStore(ctx, r.Directory)
	if err != nil {
		return nil, err
	}
	return store, store.Member().AddHosted(ctx, r.Topics)
}

// awaitController waits until another broker of a member's cluster is the controller.
func (b *Broker) awaitController(ctx context.Context, l config.Listener, r *metalog.MemberRecord) error {
	addresses := slices.Concat(r.Peers, b.o.Config.Servers())
	b.health.SetWaiting(func() string {
		return "this broker's metadata log is damaged, and it needs a controller among " + strings.Join(r.Peers, ", ") + " to replace it"
	})
	var admitted *certs.Peers // nil without TLS
	x := b.listeners.certificate(l.Name)
	if x != nil {
		admitted = listenertls.NewPeers(b.o.Config, l, x, func() (hosts []string) {
			for _, a := range addresses {
				host, _, _ := net.SplitHostPort(a)
				hosts = append(hosts, host)
			}
			return hosts
		})
	}
	return lifecycle.AwaitController(ctx, dialer(b.o, l, x, admitted), r.Cluster, addresses)
}
