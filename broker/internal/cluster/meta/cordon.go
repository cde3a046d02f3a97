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

// Cordoned reports whether a broker must get no new replicas. A dynamic setting overrides its configuration.
func (i *Image) Cordoned(id int32) bool {
	if dirs, ok := i.BrokerSettings[id][CordonSetting]; ok {
		return strings.Trim(dirs, ", ") != ""
	}
	b := i.Registered[id]
	return b != nil && b.Features[CordonedByConfig].Max > 0
}

// Uncordon returns the change that deletes a broker's dynamic CordonSetting, if it has one.
func (i *Image) Uncordon(id int32) []Change {
	if _, ok := i.BrokerSettings[id][CordonSetting]; !ok {
		return nil
	}
	rest := maps.Clone(i.BrokerSettings[id])
	delete(rest, CordonSetting)
	return []Change{SetBrokerSettings(id, rest)}
}

// SetBrokerSettings replaces a broker's dynamic settings.
func SetBrokerSettings(id int32, settings map[string]string) Change {
	return Change{record{kind: brokerSettings, node: id, settings: cloneSettings(settings)}}
}
