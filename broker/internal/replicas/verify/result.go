package verify

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
	"github.com/streambus/streambus/engine/batch"
)

// Result is the outcome of a Comparison. Each of its replicas is in Groups, Corrupt or Failed.
type Result struct {
	Groups   [][]int32 // the replicas of a group agree; more than one is a confirmed difference
	Corrupt  []int32
	Failed   map[int32]string // the reason for each
	From, To batch.Offset     // the differences are within these offsets
	End      batch.Offset     // at least the records below it were compared, and they were stable
}

// Differs reports whether replicas have different contents.
func (r Result) Differs() bool { return len(r.Groups) > 1 }

// Clean reports whether all replicas that took part agree.
func (r Result) Clean() bool { return !r.Differs() && len(r.Corrupt)+len(r.Failed) == 0 }

// Majority returns the group that outvotes the others (V3), or nil.
func (r Result) Majority(at meta.Replicas) []int32 {
	for _, group := range r.Groups {
		if votes := len(placement.Without(group, at.Adding...)); votes >= 2 && 2*votes > at.Factor() {
			return group
		}
	}
	return nil
}

// AllowsRemoval reports whether a reassignment may delete the other replicas and keep those in staying (V5).
func (r Result) AllowsRemoval(at meta.Replicas, staying []int32) bool {
	if r.Differs() {
		return contains(r.Majority(at), staying)
	}
	return contains(slices.Concat(r.Groups...), staying)
}

// Confirms reports whether a broker may delete an old copy (V7). Unless it is absent, its new replica must have taken part.
func (r Result) Confirms(at meta.Replicas, broker int32, absent bool) bool {
	return len(r.Groups) == 1 && confirms(at, r.Groups[0], broker, absent)
}

// confirms reports whether a group has more than half of the voting replicas on other brokers. A broker that has
// become the only replica again, after a reassignment, confirms its own copy.
func confirms(at meta.Replicas, group []int32, broker int32, absent bool) bool {
	others := placement.Without(placement.Without(at.Brokers, at.Adding...), broker)
	if len(others) == 0 {
		return absent && slices.Contains(group, broker)
	}
	return (absent || slices.Contains(group, broker)) && 2*len(placement.Without(others, group...)) < len(others)
}

// Describe returns a result of package status, and the details for an operator.
func (r Result) Describe(at meta.Replicas) (result, detail string) {
	var details []string
	if r.Differs() {
		details = append(details, r.difference(at))
	} else if len(r.Groups) == 1 && len(r.Groups[0]) > 1 {
		details = append(details, brokers(r.Groups[0])+" agree")
	}
	for _, id := range r.Corrupt {
		details = append(details, fmt.Sprintf("broker %d has corrupt records", id))
	}
	for _, id := range slices.Sorted(maps.Keys(r.Failed)) {
		details = append(details, fmt.Sprintf("broker %d was not compared: %s", id, r.Failed[id]))
	}

	absent := placement.Without(at.Brokers, slices.Concat(slices.Concat(r.Groups...), r.Corrupt, slices.Collect(maps.Keys(r.Failed)))...)
	for _, id := range absent {
		why := "was not compared"
		if !slices.Contains(at.ISR, id) {
			why = "is not in the ISR"
		}
		details = append(details, fmt.Sprintf("broker %d %s", id, why))
	}

	switch {
	case r.Differs():
		result = status.Differ
	case len(r.Corrupt) > 0:
		result = status.Corrupt
	case len(r.Failed)+len(absent) > 0:
		result = status.Incomplete
	default:
		return status.Agree, ""
	}
	return result, strings.Join(details, "; ")
}

func (r Result) difference(at meta.Replicas) string {
	where := fmt.Sprintf("within offsets %d to %d", r.From, r.To-1)
	if majority := r.Majority(at); majority != nil {
		return fmt.Sprintf("%s outvote %s %s", brokers(majority), brokers(placement.Without(slices.Concat(r.Groups...), majority...)), where)
	}
	var groups []string
	for _, group := range r.Groups {
		groups = append(groups, brokers(group))
	}
	return fmt.Sprintf("no majority: %s %s", strings.Join(groups, " against "), where)
}

// brokers formats IDs as "broker 1" or "brokers 1,2".
func brokers(ids []int32) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(ids))), "[]"), " ", ",")
	if len(ids) == 1 {
		return "broker " + list
	}
	return "brokers " + list
}

func contains(all, some []int32) bool { return len(placement.Without(some, all...)) == 0 }
