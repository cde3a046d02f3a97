package placement

import "slices"

// Racks says whether partitions are spread as widely as the brokers allow (P4). Brokers without a rack share one.
type Racks struct {
	of   map[int32]string
	open []string // the racks that have a broker that is not cordoned
}

// RacksOf returns the racks of these brokers, whether they are up or down.
func RacksOf(brokers []Broker) Racks {
	r := Racks{of: map[int32]string{}}
	for _, b := range brokers {
		r.of[b.ID] = b.Rack
		if !b.Cordoned && !slices.Contains(r.open, b.Rack) {
			r.open = append(r.open, b.Rack)
		}
	}
	return r
}

// Used counts the racks of the replicas.
func (r Racks) Used(replicas []int32) (n int) {
	for i, id := range replicas {
		if !slices.ContainsFunc(replicas[:i], func(other int32) bool { return r.of[other] == r.of[id] }) {
			n++
		}
	}
	return n
}

// Narrow reports whether two replicas share a rack although another rack could take one of them.
func (r Racks) Narrow(replicas []int32) bool {
	return slices.ContainsFunc(r.open, func(rack string) bool {
		return !slices.ContainsFunc(replicas, func(id int32) bool { return r.of[id] == rack })
	}) && r.Used(replicas) < len(replicas)
}
