package meta

import (
	"maps"
	"strings"
)

const (
	// CordonSetting names the data directories of a broker that get no new replicas (KIP-1066). A broker has one
	// directory, so any value cordons it.
	CordonSetting = "cordoned.log.dirs"
	// CordonedByConfig is registered like a capability by a broker whose static configuration has CordonSetting.
	CordonedByConfig = "streambus.cordoned"
)

// Cordoned reports whether a broker must get no new replicas: it has a cordon, or is demoted.
func (i *Image) Cordoned(id int32) bool { return i.HasCordon(id) || i.Demoted(id) }

// HasCordon reports whether an operator has cordoned a broker. A dynamic setting overrides its configuration.
func (i *Image) HasCordon(id int32) bool {
	if dirs, ok := i.BrokerSettings[id][CordonSetting]; ok {
		return strings.Trim(dirs, ", ") != ""
	}
	b := i.Registered[id]
	return b != nil && b.Features[CordonedByConfig].Max > 0
}

// UnsetBroker returns the change that deletes some dynamic settings of a broker, if it has any of them.
func (i *Image) UnsetBroker(id int32, names ...string) []Change {
	rest := maps.Clone(i.BrokerSettings[id])
	for _, name := range names {
		delete(rest, name)
	}
	if len(rest) == len(i.BrokerSettings[id]) {
		return nil
	}
	return []Change{SetBrokerSettings(id, rest)}
}

// SetBrokerSettings replaces a broker's dynamic settings.
func SetBrokerSettings(id int32, settings map[string]string) Change {
	return Change{record{kind: brokerSettings, node: id, settings: cloneSettings(settings)}}
}
