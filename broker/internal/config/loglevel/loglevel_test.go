package loglevel

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/config"
)

func TestLogLevelOverridesTheHandler(t *testing.T) {
	var level Level
	var out strings.Builder
	log := level.Wrap(slog.New(slog.NewTextHandler(&out, nil))).With("broker", 1)
	for _, c := range []struct {
		value string
		lines int // of the four levels, plus one for a change
	}{{"", 3}, {"debug", 5}, {"DEBUG", 4}, {"error", 2}, {"", 4}} {
		out.Reset()
		level.Set(config.Value{Raw: c.value}, log)
		for _, at := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
			log.Log(t.Context(), at, "event")
		}
		if strings.Count(out.String(), "\n") != c.lines {
			t.Errorf("log.level=%s logs:\n%s", c.value, &out)
		}
	}
}
