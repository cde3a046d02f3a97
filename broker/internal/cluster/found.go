package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
)

// decideToFound says whether this broker is to found the cluster, or to join one. Of brokers that all begin with empty disks the one with the
// lowest id founds it, when all on the list have answered and have met the same ones: this happens once in a cluster's life, so nothing has to be
// promised or remembered, and two replaced disks cannot found a new cluster while the third broker, which has the data, is away.
func (l *lookout) decideToFound(ctx context.Context) (bool, error) {
	if l.o.Store.Image().ClusterID != (meta.UUID{}) || len(l.o.Servers) == 0 { // it has data, or nobody to ask
		return true, nil
	}
	since := time.Now()
	defer l.wait(since, "")
	for {
		found, join, why := l.meet(ctx)
		if found || join {
			return found, nil
		}
		l.wait(since, "to found a cluster, or to join one: "+why)
		select {
		case <-time.After(4 * retry):
		case <-ctx.Done():
			return false, fmt.Errorf("wait for a cluster: %w; %s", context.Cause(ctx), why)
		}
	}
}

// meet asks all on the list who they are.
func (ps *peers) meet(ctx context.Context) (found, join bool, why string) {
	var all []rpc.Greeting
	var missing []string
	for _, address := range ps.o.Servers {
		g, err := ps.greet(ctx, address)
		switch {
		case err != nil:
			missing = append(missing, fmt.Sprintf("%s (%s)", address, because(err)))
		case g.Cluster != (meta.UUID{}):
			return false, true, ""
		default:
			all = append(all, g)
		}
	}
	if len(missing) > 0 {
		return false, false, "no answer from " + strings.Join(missing, ", ") + "; a broker that will never come must be taken off controller.quorum.bootstrap.servers on all of them"
	}
	mine := ps.o.Store.Member().Directory()
	met := make([]meta.UUID, len(all))
	first := ps.o.Node
	for i, g := range all {
		met[i] = g.Directory
		first = min(first, g.Node)
		if g.Node == ps.o.Node && g.Directory != mine {
			return false, false, fmt.Sprintf("two brokers have node.id %d: give each its own", g.Node)
		}
	}
	slices.SortFunc(met, func(a, b meta.UUID) int { return slices.Compare(a[:], b[:]) })
	met = slices.Compact(met)
	ps.met.Store(&met)
	if !slices.Contains(met, mine) {
		return false, false, fmt.Sprintf("this broker (%s) is not on its own list controller.quorum.bootstrap.servers", ps.self)
	}
	if first != ps.o.Node {
		return false, false, fmt.Sprintf("broker %d is to found the cluster", first)
	}
	for _, g := range all {
		if g.Directory != mine && !slices.Equal(g.Met, met) {
			return false, false, fmt.Sprintf("broker %d has not met the same brokers yet; controller.quorum.bootstrap.servers must name the same on all", g.Node)
		}
	}
	return true, false, ""
}

var (
	// ErrOther: a broker on this one's list belongs to another cluster.
	ErrOther = errors.New("another cluster")
	// ErrCopied: another broker runs on a copy of this one's data directory.
	ErrCopied = errors.New("the data directory was copied")
)

// checkOthers gives this broker's own greeting, and those of the others of its cluster that answer; nothing where it belongs to none yet. One that is to be in
// its cluster must not be in another: clients would find now the one and now the other. Nor may one be where this one was on the same data: both would vote as
// one member. Errors: ErrOther, ErrCopied.
func (ps *peers) checkOthers(ctx context.Context) (same []rpc.Greeting, err error) {
	mine := ps.o.Store.Image().ClusterID
	if mine == (meta.UUID{}) {
		return nil, nil
	}
	addresses := slices.Clone(ps.o.Servers)
	for _, b := range ps.o.Store.Image().Registered { // also where this one was
		if a := addressOf(b); a != ps.self && !slices.Contains(addresses, a) {
			addresses = append(addresses, a)
		}
	}
	all, errs := ps.voices(ctx, addresses)
	same = []rpc.Greeting{ps.greeting()}
	for i, g := range all {
		if errs[i] != nil {
			continue
		}
		if err := copied(g, same[0].Directory, ps.self); err != nil {
			return nil, err
		}
		switch {
		case g.Directory == same[0].Directory:
		case g.Cluster == mine:
			same = append(same, g)
		case g.Cluster != (meta.UUID{}) && i < len(ps.o.Servers): // anybody may be by now where a broker of this cluster was
			return nil, fmt.Errorf("%w: the data of this broker belongs to cluster %v, and broker %d at %s is in cluster %v: each has founded its own. Choose one of them; start the "+
				"brokers of the other with empty data directories, and they join it (`streambus mirror` copies topics from one to the other before)", ErrOther, mine, g.Node, ps.o.Servers[i], g.Cluster)
		}
	}
	return same, nil
}

// copied says whether a broker that has answered runs on the data directory of one that is to start elsewhere. Errors: ErrCopied.
func copied(g rpc.Greeting, directory meta.UUID, address string) error {
	if g.Directory != directory || g.Address == address {
		return nil
	}
	return fmt.Errorf("%w: broker %d runs at %s on the same one, and both would count as one broker. Stop one of them, and do not start it again but with an empty data directory", ErrCopied, g.Node, g.Address)
}

// chooseEra says in which era of the quorum's this broker goes on, and whether that was led lately. It waits for those that were led until a moment ago by
// somebody who may come back. Errors: those of checkOthers and torn, the context's.
func (l *lookout) chooseEra(ctx context.Context) (era uint64, led bool, err error) {
	since := time.Now()
	defer l.wait(since, "")
	for {
		same, err := l.checkOthers(ctx)
		if err != nil || same == nil {
			return 0, false, err
		}
		era, led, wait, err := side(same[0], same[1:])
		if !wait {
			return era, led, err
		}
		l.wait(since, "`streambus log repair --new-quorum` gave up brokers that had a controller a moment ago: should they get one again, this broker must not start beside them")
		select {
		case <-time.After(4 * retry):
		case <-ctx.Done():
			return 0, false, fmt.Errorf("wait for others: %w; %w", context.Cause(ctx), err)
		}
	}
}

// side is where a broker belongs that starts. An era that is led goes on, and who comes back to it does, too: with one voter less it might end, and with it all
// that was acknowledged there. Else the newest one counts. wait: the error may be none in a moment. Errors: torn's.
func side(mine rpc.Greeting, others []rpc.Greeting) (era uint64, led, wait bool, err error) {
	if slices.ContainsFunc(others, func(g rpc.Greeting) bool { return g.Led && g.Era == mine.Era }) {
		return mine.Era, true, false, nil
	}
	all := append([]rpc.Greeting{mine}, others...)
	newest := newestEra(all)
	if err := torn(all); err != nil {
		return 0, false, !slices.ContainsFunc(others, func(g rpc.Greeting) bool { return g.Era < newest.Era && g.Leader == g.Address }), err
	}
	return newest.Era, newest.Led, false, nil
}

func newestEra(all []rpc.Greeting) rpc.Greeting {
	return slices.MaxFunc(all, func(a, b rpc.Greeting) int { return cmp.Compare(a.Era, b.Era) })
}

// torn says whether brokers of one cluster go on by two histories: somebody has had one of them decide alone (quorum.Alone), and enough of those that it gave
// up have come back to go on without it. Each side has records that were acknowledged, and the other lacks. Errors: ErrOther.
func torn(all []rpc.Greeting) error {
	newest := newestEra(all)
	for _, g := range all {
		if g.Led && g.Era < newest.Era {
			return fmt.Errorf("%w: broker %d at %s is with one that was told to decide alone (`streambus log repair --new-quorum`), and broker %d at %s with those that were given up "+
				"then, and have gone on by themselves. Each side has records that the other lacks. Choose one of them; start the brokers of the other with empty data directories, and they "+
				"join it (`streambus mirror` copies topics from one to the other before)", ErrOther, newest.Node, newest.Address, g.Node, g.Address)
		}
	}
	return nil
}
