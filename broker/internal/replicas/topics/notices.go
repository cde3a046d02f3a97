package topics

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/config"
)

// notices logs each setting that is accepted but has no effect, once.
type notices struct {
	log    *slog.Logger
	tiered bool     // tiered storage is on
	logged sync.Map // setting names already logged
}

// withoutRemoved filters out changes to settings that Kafka has removed, and logs each such setting once.
func (n *notices) withoutRemoved(changes []config.Change) []config.Change {
	return slices.DeleteFunc(slices.Clone(changes), func(x config.Change) bool { return n.removed(x.Name) })
}

func (n *notices) removed(name string) bool {
	if !config.Dropped(name) {
		return false
	}
	if _, logged := n.logged.LoadOrStore(name, true); !logged {
		n.log.Info("ignoring a topic setting that Kafka 4 has removed", "setting", name)
	}
	return true
}

// logNoEffect logs the settings in set that have no effect, each once.
func (n *notices) logNoEffect(table []config.Def, set map[string]string) {
	for _, d := range config.WithoutEffect(table, set, n.tiered) {
		if _, logged := n.logged.LoadOrStore(d.Name, true); !logged {
			n.log.Info("setting is stored but has no effect", "setting", d.Name, "why", d.NoEffect)
		}
	}
}
