package topics

import (
	"log/slog"
	"sync"

	"github.com/streambus/streambus/broker/internal/config"
)

// notices logs each setting that is accepted but has no effect, once.
type notices struct {
	log    *slog.Logger
	tiered bool     // tiered storage is on
	logged sync.Map // setting names already logged
}

// logNoEffect logs the settings in set that have no effect, each once.
func (n *notices) logNoEffect(table []config.Def, set map[string]string) {
	for _, d := range config.WithoutEffect(table, set, n.tiered) {
		if _, logged := n.logged.LoadOrStore(d.Name, true); !logged {
			n.log.Info("setting is stored but has no effect", "setting", d.Name, "why", d.NoEffect)
		}
	}
}
