package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/certs"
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
		b.openPeerTrust(x)
	}
	var rejoin *memberRecord
	diverged := false // also assumed after an interrupted replacement, whose cause is unknown
	store, err := b.openMemberStore(ctx, meta.UUID{})
	switch record := readMemberFile(fs, dir); {
	case errors.Is(err, engine.ErrCorrupt) && record == nil:
		return nil, lostMemberMetadata(dir, err)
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
				err = writeMemberFile(fs, dir, rejoin) // only the file tells the next start that a replacement was interrupted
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
		err = b.setAsideUnassigned(ctx, store)
	}
	if err != nil {
		return nil, err
	}
	b.memberFile = &memberFile{fs: fs, dir: dir, store: store}
	return store, nil
}

// openMemberStore opens the metadata log. A new one gets a directory ID on the disk of predecessor, unless that is zero.
func (b *Broker) openMemberStore(ctx context.Context, predecessor meta.UUID) (_ *meta.Store, err error) {
	if b.metadataLog, err = partition.Open(b.engine, metadataLogName, 0, meta.LogOptions()); err != nil {
		return nil, err
	}
	return meta.OpenSuccessor(ctx, b.metadataLog, predecessor, func(err error) {
		b.o.Logger.Error("cannot apply cluster metadata written by a newer release; upgrade this broker", "err", err)
	})
}

// abandonJoin undoes a joinCluster that has revealed a rollback of the disk, and describes the member.
func (b *Broker) abandonJoin(ctx context.Context, store *meta.Store) (*memberRecord, error) {
	b.engine.SuspectAll()
	err := errors.Join(b.membership.close(), b.listeners.close())
	b.membership = nil
	hosted, lockErr := store.Member().Hosted(ctx)
	if err = errors.Join(err, lockErr); err != nil {
		return nil, err
	}
	return newMemberRecord(store, hosted), nil
}

// replaceMetadata sets the metadata log aside and starts an empty one, once the cluster has shown that it has a
// controller without this broker. why is what is wrong with the log.
func (b *Broker) replaceMetadata(ctx context.Context, l config.Listener, r *memberRecord, diverged bool, why error) (*meta.Store, error) {
	if len(r.Peers) == 0 {
		return nil, lostMetadata(b.o.Config.DataDir(), why)
	}
	b.o.Logger.Error("the metadata log is damaged; this broker replaces it when the other brokers have a controller, and keeps "+
		"its partitions. If they cannot elect one, run `streambus log repair --new-quorum` on one of them", "err", why)
	if err := b.awaitController(ctx, l, r); err != nil {
		return nil, err
	}
	if diverged { // first, because no later start can tell without the old metadata log
		if err := b.markDiverged(); err != nil {
			return nil, err
		}
	}
	// A log's name does not identify its topic, so the logs of a topic that is newer than the record cannot be used.
	known := map[string]bool{}
	for name := range maps.Values(r.Topics) {
		known[name] = true
	}
	stale := slices.DeleteFunc(b.engine.Names(), func(name string) bool {
		return name == metadataLogName || known[name[:max(strings.LastIndexByte(name, '-'), 0)]]
	})
	if b.metadataLog != nil {
		b.metadataLog.Close()
	}
	if err := b.setAside(append(stale, metadataLogName), "to replicate it again"); err != nil {
		return nil, err
	}
	store, err := b.openMemberStore(ctx, r.Directory)
	if err != nil {
		return nil, err
	}
	return store, store.Member().AddHosted(ctx, r.Topics)
}

// markDiverged durably marks the partitions' logs, so that each starts over when it follows (reconcile.Diverged).
func (b *Broker) markDiverged() error {
	for _, name := range b.engine.Names() {
		if name == metadataLogName {
			continue
		}
		if err := b.engine.MarkDiverged(name); err != nil {
			return fmt.Errorf("replace the diverged metadata log: %w", err)
		}
	}
	return nil
}

// setAsideUnassigned keeps the logs that the quorum's metadata does not assign to this broker. The reconciler would delete
// those of a missing topic, but the quorum may have lost their topic or assignment instead of removing it.
func (b *Broker) setAsideUnassigned(ctx context.Context, store *meta.Store) error {
	hosted, err := store.Member().Hosted(ctx)
	if err != nil {
		return err
	}
	i, node := store.Image(), int32(b.o.Config.Int("node.id"))
	assigned := map[string]bool{metadataLogName: true}
	for id := range hosted.Keys() {
		if t := i.ByID.Get(id); t != nil {
			for n, at := range t.Replicas.All() {
				assigned[fmt.Sprintf("%s-%d", t.Name, n)] = slices.Contains(at.Brokers, node)
			}
		}
	}
	return b.setAside(slices.DeleteFunc(b.engine.Names(), func(name string) bool { return assigned[name] }),
		"because the quorum's metadata does not assign it to this broker")
}

func (b *Broker) setAside(logs []string, why string) error {
	if err := topics.SetAsideUnknown(b.engine, logs, b.o.Logger, why); err != nil {
		return fmt.Errorf("replace the damaged metadata log: %w", err)
	}
	return nil
}

// awaitController waits until another broker of a member's cluster is the controller.
func (b *Broker) awaitController(ctx context.Context, l config.Listener, r *memberRecord) error {
	addresses := slices.Concat(r.Peers, b.o.Config.Servers())
	waits := func() string {
		return "this broker's metadata log is damaged, and it needs a controller among " + strings.Join(r.Peers, ", ") + " to replace it"
	}
	b.health.waits.Store(&waits)
	var admitted *certs.Peers // nil without TLS
	x := b.listeners.certificate(l.Name)
	if x != nil {
		admitted = newPeers(b.o.Config, l, x, func() (hosts []string) {
			for _, a := range addresses {
				host, _, _ := net.SplitHostPort(a)
				hosts = append(hosts, host)
			}
			return hosts
		})
	}
	return lifecycle.AwaitController(ctx, dialer(b.o, l, x, admitted), r.Cluster, addresses)
}

// lostMemberMetadata returns the error for a corrupt metadata log that the broker cannot replace by itself.
func lostMemberMetadata(dir string, err error) error {
	return fmt.Errorf("%w. If other brokers have the cluster's metadata, restart this one with an empty data directory: without "+
		"the file %q, it cannot tell which topics its logs belong to", lostMetadata(dir, err), memberFileName)
}
