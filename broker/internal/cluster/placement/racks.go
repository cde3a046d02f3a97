package placement

import "slices"

// Racks says whether partitions are spread as widely as the brokers allow (P4).
type Racks struct {
	// Unlabelled are the brokers that may get replicas and have no rack, if others have one.
	Unlabelled []int32

	of   map[int32]string
	open []string // the racks that have a broker that is neither cordoned nor emptied
}

// RacksOf returns the racks of these brokers, whether they are up or down.
func RacksOf(brokers []Broker) Racks {
	r := Racks{of: map[int32]string{}}
	for _, b := range brokers {
		switch r.of[b.ID] = b.Rack; {
		case b.Cordoned || b.Emptied:
		case b.Rack == "":
			r.Unlabelled = append(r.Unlabelled, b.ID)
		case !slices.Contains(r.open, b.Rack):
			r.open = append(r.open, b.Rack)
		}
	}
	if len(r.open) == 0 {
		r.Unlabelled = nil
	}
	return r
}

// Used counts the racks of the replicas. A broker without a rack adds none.
func (r Racks) Used(replicas []int32) (n int) {
	for i, id := range replicas {
		if r.of[id] != "" && !slices.ContainsFunc(replicas[:i], func(other int32) bool { return r.of[other] == r.of[id] }) {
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
