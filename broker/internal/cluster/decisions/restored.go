package decisions

import (
	"maps"
	"strconv"
	"strings"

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
	text, ok := t.Settings[RestoredFactorKey]
	if !ok { // the error of Atoi would be an allocation for each topic
		return 0
	}
	n, _ := strconv.Atoi(text)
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
		for _, at := range t.Replicas.All() {
			p.Partitions++
			if at.Factor() < factor {
				p.Short++
			}
		}
	}
	return p, true
}

// ForgetRestoredFactors deletes the replication factors that IncreaseReplicationFactors has reached.
func (r Policy) ForgetRestoredFactors(i *meta.Image) (changes []meta.Change) {
	for t := range i.Topics.Values() {
		factor := RestoredFactor(t)
		if factor > 0 && !t.Replicas.ContainsFunc(func(at meta.Replicas) bool { return at.Factor() < factor }) {
			changes = append(changes, meta.SetTopicSettings(t.ID, meta.WithoutSetting(t.Settings, RestoredFactorKey)))
		}
	}
	return changes
}

// restoreAwaitsBalance reports whether a restored cluster has all its brokers and replicas back. The Autopilot then
// balances it, because IncreaseReplicationFactors has favoured the brokers that came first, and deletes RestoredBrokersKey.
func restoreAwaitsBalance(i *meta.Image, brokers []placement.Broker) bool {
	want, live := RestoredBrokers(i), 0
	for _, b := range brokers {
		if !b.Down {
			live++
		}
	}
	if want == 0 || live < want {
		return false
	}
	for t := range i.Topics.Values() {
		if RestoredFactor(t) > 0 || t.Replicas.ContainsFunc(func(at meta.Replicas) bool { return at.Leader == meta.NoBroker }) {
			return false
		}
	}
	return true
}

// forgetRestoredBrokers deletes RestoredBrokersKey, and the marker that says that a restore has written it.
func forgetRestoredBrokers(i *meta.Image) meta.Change {
	settings := maps.Clone(i.BrokerSettings[meta.EveryBroker])
	maps.DeleteFunc(settings, func(key, _ string) bool { return strings.HasSuffix(key, RestoredBrokersKey) })
	return meta.SetClusterSettings(settings)
}
