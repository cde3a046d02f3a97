package metalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// StalePartition is a partition whose latest records are only on other brokers.
type StalePartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Whole     []int32 `json:"whole"` // the brokers with all committed records: the ISR and the eligible leaders
	Here      bool    `json:"here"`  // this broker has an out-of-sync replica
}

// ForceNewQuorum implements broker.ForceNewQuorum.
func ForceNewQuorum(ctx context.Context, dir string) (stale []StalePartition, err error) {
	e, err := openStopped(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if !slices.Contains(e.Names(), Name) {
		return nil, LostError(dir, nil)
	}
	metadataLog, err := partition.Open(e, Name, 0, meta.LogOptions())
	if err != nil {
		return nil, err
	}
	var applyErr error
	store, err := meta.OpenMember(ctx, metadataLog, func(err error) { applyErr = errors.Join(applyErr, err) })
	if err != nil {
		return nil, err
	}
	self, m := transport.MemberOf(store.Member().Directory()), store.Member().Machine()
	index, parts, err := quorum.ForceNewQuorum(self, store.Member().QuorumState(), m.Apply)
	if err = errors.Join(err, applyErr); err != nil {
		return nil, err
	}
	i, node := store.Image(), meta.NoBroker
	if b := transport.BrokerOf(i, self); b != nil {
		node = b.ID
	}
	rules := decisions.Policy{MinISR: func(*meta.Topic) int { return 1 }, Unclean: func(*meta.Topic) bool { return false }}
	if i, err = i.With(index, rules.ForceQuorum(i, node)...); err != nil {
		return nil, err
	}
	if err := m.Restore(index, i.State(), parts); err != nil {
		return nil, err
	}

	// If this broker has crashed, its partitions would otherwise wait for another replica, and those are lost.
	e.AcceptLostHeld()
	return stalePartitions(i, node), nil
}

func stalePartitions(i *meta.Image, node int32) (all []StalePartition) {
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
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
