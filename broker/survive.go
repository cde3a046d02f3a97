package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// StalePartition is one whose newest records only other brokers have.
type StalePartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Whole     []int32 `json:"whole"` // the brokers that have everything
	Here      bool    `json:"here"`  // this broker has a copy that lacks some
}

// DecideAlone has the broker of a data directory decide about its cluster alone, now that most of those that voted are lost for good. It says which
// partitions nobody can lead without loss but brokers that may be lost. Nobody may use the directory. Errors: that it is in no cluster,
// engine.ErrLocked, those of the disk.
func DecideAlone(ctx context.Context, dir string) (stale []StalePartition, err error) {
	e, err := openStopped(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if !slices.Contains(e.Names(), journalName) {
		return nil, lostMetadata(dir, nil)
	}
	journal, err := partition.Open(e, journalName, 0, meta.LogOptions())
	if err != nil {
		return nil, err
	}
	var unread error
	store, err := meta.OpenMember(ctx, journal, func(err error) { unread = errors.Join(unread, err) })
	if err != nil {
		return nil, err
	}
	self, m := peer.MemberOf(store.Member().Directory()), store.Member().Machine()
	index, parts, err := quorum.Alone(self, store.Member().Kept(), m.Apply)
	if err = errors.Join(err, unread); err != nil {
		return nil, err
	}
	i, node := store.Image(), meta.NoBroker
	if b := peer.BrokerOf(i, self); b != nil {
		node = b.ID
	}
	rules := control.Rules{MinISR: func(*meta.Topic) int { return 1 }, Unclean: func(*meta.Topic) bool { return false }}
	if i, err = i.With(index, rules.Survive(i, node)...); err != nil {
		return nil, err
	}
	return stalePartitions(i, node), m.Restore(index, i.State(), parts)
}

func stalePartitions(i *meta.Image, node int32) (all []StalePartition) {
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			if whole := append(slices.Clone(at.ISR), at.Eligible...); !slices.Contains(whole, node) {
				all = append(all, StalePartition{t.Name, int32(p), whole, slices.Contains(at.Brokers, node)})
			}
		}
	}
	slices.SortFunc(all, func(a, b StalePartition) int {
		return strings.Compare(fmt.Sprintf("%s-%09d", a.Topic, a.Partition), fmt.Sprintf("%s-%09d", b.Topic, b.Partition))
	})
	return all
}
