package meta

import (
	"slices"
	"strings"
)

// DemotionSetting is the dynamic setting of a broker that holds its Demotion.
const DemotionSetting = "broker.demotion"

// Demotion says who has demoted a broker. A demoted broker keeps replicating, but leads, joins ISRs and gets new replicas
// only where no other broker can.
type Demotion string

// The values of DemotionSetting.
const (
	NotDemoted        Demotion = "none"
	ManualDemotion    Demotion = "manual"    // by an operator, who also ends it
	AutomaticDemotion Demotion = "automatic" // by the controller, while the broker's disk is slow
)

// Demotion returns a broker's Demotion.
func (i *Image) Demotion(id int32) Demotion {
	if d := Demotion(strings.TrimSpace(i.BrokerSettings[id][DemotionSetting])); d == ManualDemotion || d == AutomaticDemotion {
		return d
	}
	return NotDemoted
}

// Demoted reports whether a broker is demoted.
func (i *Image) Demoted(id int32) bool { return i.Demotion(id) != NotDemoted }

// DemotedBrokers returns the demoted brokers, sorted.
func (i *Image) DemotedBrokers() (ids []int32) {
	for id := range i.Registered {
		if i.Demoted(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// SetDemotion returns the changes that give a broker a Demotion.
func (i *Image) SetDemotion(id int32, d Demotion) []Change {
	if d == NotDemoted {
		return i.UnsetBroker(id, DemotionSetting)
	}
	settings := cloneSettings(i.BrokerSettings[id])
	settings[DemotionSetting] = string(d)
	return []Change{SetBrokerSettings(id, settings)}
}
