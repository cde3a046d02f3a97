package engine

import (
	"github.com/streambus/streambus/internal/enginectl"
)

// Control returns what only the broker uses. Its type is internal, and may change in any release.
func (e *Engine) Control() enginectl.Engine { return engineControl{e} }

// Control returns what only the broker uses. Its type is internal, and may change in any release.
func (l *Log) Control() enginectl.Log { return logControl{l} }

// Replica implements enginectl.Log.
func (l logControl) Replica() any { return replicaOf(l.Log) }

func replicaOf(l *Log) replicaControl { return replicaControl{l} }

// These types have their methods beside the state that they concern.
type (
	engineControl  struct{ *Engine }
	logControl     struct{ *Log }
	replicaControl struct{ l *Log }
)
