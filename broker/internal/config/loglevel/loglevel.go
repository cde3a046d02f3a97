// Package loglevel applies the dynamic setting log.level to a logger.
package loglevel

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/config"
)

// Level is the setting log.level. While that is unset, the handler of Options.Logger decides.
type Level struct{ override atomic.Pointer[slog.Level] }

// Wrap returns a logger that obeys the setting.
func (l *Level) Wrap(log *slog.Logger) *slog.Logger {
	if log.Handler() == slog.DiscardHandler {
		return log
	}
	return slog.New(levelHandler{log.Handler(), l})
}

// Set applies a valid value of the setting, and logs a change.
func (l *Level) Set(v config.Value, log *slog.Logger) {
	var next *slog.Level
	if level := new(slog.Level); level.UnmarshalText([]byte(v.Raw)) == nil {
		next = level
	}
	old := l.override.Load()
	if old == next || old != nil && next != nil && *old == *next {
		return
	}
	l.override.Store(new(slog.LevelInfo)) // so that the change itself is always logged
	log.Info("log level changed", "log.level", v.Raw, "source", v.Source)
	l.override.Store(next)
}

// levelHandler overrides a handler's level. slog asks only Enabled, so the level can be lowered as well.
type levelHandler struct {
	slog.Handler
	level *Level
}

func (h levelHandler) Enabled(ctx context.Context, level slog.Level) bool {
	if least := h.level.override.Load(); least != nil {
		return level >= *least
	}
	return h.Handler.Enabled(ctx, level)
}

func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.level}
}

func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.level}
}
