package meta

import (
	"maps"
	"slices"
	"strconv"
)

// autopilotNode is the ID under which BrokerSettings has the emptied brokers. No broker has this ID, so earlier releases
// keep the entry without reading it, and a tool that replaces a broker's settings cannot remove it.
const autopilotNode int32 = -2

func emptiedKey(id int32) string { return "emptied." + strconv.Itoa(int(id)) }

// Emptied reports whether a client has moved a broker's replicas away, so that balancing must give it none.
func (i *Image) Emptied(id int32) bool {
	_, marked := i.BrokerSettings[autopilotNode][emptiedKey(id)]
	return marked
}

// EmptiedBrokers returns the registered brokers that are Emptied, sorted.
func (i *Image) EmptiedBrokers() (ids []int32) {
	for id := range i.Registered {
		if i.Emptied(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// SetEmptied returns the change that makes these brokers the emptied ones, if they are not yet.
func (i *Image) SetEmptied(ids []int32) []Change {
	marks := map[string]string{}
	for _, id := range ids {
		marks[emptiedKey(id)] = "true"
	}
	if maps.Equal(marks, i.BrokerSettings[autopilotNode]) {
		return nil
	}
	return []Change{SetBrokerSettings(autopilotNode, marks)}
}
