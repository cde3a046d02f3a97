package control

import (
	"maps"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// A restore begins with one broker, and leaves the old cluster's shape in these settings. The controller deletes each once it
// has reached it, and an operator may do so earlier.
const (
	RestoredFactorKey  = "remote.restore.replication.factor" // a topic default
	RestoredBrokersKey = "remote.restore.brokers"            // cluster-wide
)

// RestoredFactor returns the replication factor that a restored topic has yet to regain, or 0. It is for IncreaseReplicationFactors.
func RestoredFactor(t *meta.Topic) int {
	n, _ := strconv.Atoi(t.Settings[RestoredFactorKey])
	return n
}

// RestoredBrokers returns the number of brokers that a restored cluster still waits for in total, or 0.
func RestoredBrokers(i *meta.Image) int {
	n, _ := strconv.Atoi(i.BrokerSettings[meta.EveryBroker][RestoredBrokersKey])
	return n
}

// RestoreProgress says how far a restored cluster has grown back.
type RestoreProgress struct {
	Brokers, WantBrokers int // unfenced ones, and RestoredBrokers
	Partitions           int
	Short                int // the partitions that have yet to regain their replication factor
}

// ProgressOfRestore returns false if the cluster waits for no restore to finish.
func ProgressOfRestore(i *meta.Image) (p RestoreProgress, ok bool) {
	if p.WantBrokers = RestoredBrokers(i); p.WantBrokers == 0 {
		return p, false
	}
	for _, b := range i.Registered {
		if !b.Fenced {
			p.Brokers++
		}
	}
	for t := range i.Topics.Values() {
		factor := RestoredFactor(t)
		for _, at := range t.Replicas {
			if p.Partitions++; at.Factor() < factor {
				p.Short++
			}
		}
	}
	return p, true
}

// FinishRestore forgets the replication factors that IncreaseReplicationFactors has reached. Once all brokers are back and no partition is being
// reassigned, it balances the cluster, because IncreaseReplicationFactors has favoured the brokers that came first.
func (r Policy) FinishRestore(i *meta.Image) (changes []meta.Change) {
	brokers, live := RestoredBrokers(i), 0
	for _, b := range r.Brokers(i) {
		if !b.Down {
			live++
		}
	}
	moving := func(at meta.Replicas) bool { return len(at.Adding)+len(at.Removing) > 0 || at.Leader == meta.NoBroker }
	balance := brokers > 0 && live >= brokers
	for t := range i.Topics.Values() {
		factor := RestoredFactor(t)
		if factor > 0 && !slices.ContainsFunc(t.Replicas, func(at meta.Replicas) bool { return at.Factor() < factor }) {
			changes = append(changes, meta.SetTopicSettings(t.ID, meta.WithoutSetting(t.Settings, RestoredFactorKey)))
		}
		balance = balance && factor == 0 && !slices.ContainsFunc(t.Replicas, moving)
	}
	if !balance {
		return changes
	}
	return append(r.balance(i), meta.SetClusterSettings(withoutKey(i.BrokerSettings[meta.EveryBroker], RestoredBrokersKey)))
}

func (r Policy) balance(i *meta.Image) (changes []meta.Change) {
	var parts []placement.Partition
	p := placement.New(r.Brokers(i), placement.Options{})
	for _, name := range slices.Sorted(i.Topics.Keys()) {
		for n, at := range i.Topics.Get(name).Replicas {
			parts = append(parts, placement.Partition{Topic: name, Index: int32(n), Before: at.Brokers, Replicas: at.Brokers})
			p.Add(parts[len(parts)-1])
		}
	}
	p.Balance(parts)
	for _, part := range parts {
		if !slices.Equal(part.Before, part.Replicas) {
			moved, _ := r.Reassign(i, i.Topics.Get(part.Topic), part.Index, part.Replicas) // the planner's brokers are valid
			changes = append(changes, moved...)
		}
	}
	return changes
}

func withoutKey(settings map[string]string, key string) map[string]string {
	settings = maps.Clone(settings)
	delete(settings, key)
	return settings
}
