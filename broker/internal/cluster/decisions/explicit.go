package decisions

import (
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// BalanceKey is the topic setting that pins a topic if it is false: the autopilot then moves its replicas only to heal it.
const BalanceKey = "autopilot.balance"

// Pinned reports whether balancing must leave a topic alone.
func Pinned(t *meta.Topic) bool { return strings.EqualFold(t.Settings[BalanceKey], "false") }

// PinnedSettings returns the stored settings of a topic whose replicas a client assigns, and whether they differ from the
// given ones. The pin is a topic default, which tools that reconcile overrides leave alone. A value that the topic already
// has stays. A cluster that has not enabled the autopilot pins nothing.
func PinnedSettings(i *meta.Image, stored map[string]string) (_ map[string]string, changed bool) {
	_, declared := stored[BalanceKey]
	if declared || i.Level(meta.AutopilotVersion) < 1 {
		return stored, false
	}
	return meta.WithDefault(stored, BalanceKey, "false"), true
}

// Pin returns the change that gives a topic PinnedSettings, if it needs one.
func Pin(i *meta.Image, t *meta.Topic) []meta.Change {
	if settings, changed := PinnedSettings(i, t.Settings); changed {
		return []meta.Change{meta.SetTopicSettings(t.ID, settings)}
	}
	return nil
}

// RecordRequest returns the changes that keep balancing from undoing a client's reassignments (A7). targets are the ones
// that Reassign has accepted in this image; nil cancels. explicit is false if package placement has chosen them.
//
// An explicit reassignment pins its topic. A broker that it leaves short of replicas counts as emptied, until a client
// gives it one.
func RecordRequest(i *meta.Image, targets map[Partition][]int32, explicit bool) (changes []meta.Change) {
	if len(targets) == 0 {
		return nil
	}
	counts, gains, taken, total := map[int32]int{}, map[int32]int{}, map[int32]bool{}, 0
	for id, c := range i.ReplicaCounts {
		counts[id] = c.Replicas
	}
	for _, p := range i.Reassigning() {
		for _, id := range i.ByID.Get(p.Topic).Replicas.At(int(p.Index)).Removing {
			counts[id]--
		}
	}
	pins := map[string]bool{}
	for p, to := range targets {
		t := i.ByID.Get(p.Topic)
		at, chosen := t.Replicas.At(int(p.Index)), explicit && to != nil
		if to == nil {
			to = minus(at.Brokers, at.Adding)
		}
		for _, id := range minus(at.Brokers, at.Removing) {
			gains[id]--
			counts[id]--
			taken[id] = taken[id] || (chosen && !slices.Contains(to, id))
		}
		for _, id := range to {
			gains[id]++
			counts[id]++
		}
		if chosen {
			pins[t.Name] = true
		}
	}
	for _, n := range counts {
		total += n
	}
	for _, name := range slices.Sorted(maps.Keys(pins)) {
		changes = append(changes, Pin(i, i.Topics.Get(name))...)
	}
	emptied := slices.DeleteFunc(slices.Sorted(maps.Keys(i.Registered)), func(id int32) bool {
		if gains[id] < 0 && taken[id] && (counts[id] == 0 || shortOfShare(counts[id], total, len(Usable(i)))) {
			return false
		}
		return gains[id] > 0 || !i.Emptied(id)
	})
	return append(changes, i.SetEmptied(emptied)...)
}

// shortOfShare reports whether a broker has less than two thirds of the mean number of replicas, and lacks a whole one.
func shortOfShare(own, total, brokers int) bool {
	return 3*own*brokers < 2*total && total-own*brokers >= brokers
}
