package quorum

import (
	"context"
	"fmt"
	"log/slog"
)

// logger adapts raft's log. Its info and warning lines are debug here: package cluster logs elections with broker IDs.
type logger struct{ l *slog.Logger }

func (l logger) log(level slog.Level, v ...any) {
	if l.enabled(level) {
		l.l.Log(context.Background(), level, "raft: "+fmt.Sprint(v...))
	}
}

func (l logger) logf(level slog.Level, format string, v ...any) {
	if l.enabled(level) {
		l.l.Log(context.Background(), level, "raft: "+fmt.Sprintf(format, v...))
	}
}

// enabled avoids formatting raft's many lines when they would be dropped.
func (l logger) enabled(level slog.Level) bool {
	return l.l != nil && l.l.Enabled(context.Background(), level)
}

// Debug and the others implement raft.Logger.
func (l logger) Debug(v ...any)              {}
func (l logger) Debugf(string, ...any)       {}
func (l logger) Info(v ...any)               { l.log(slog.LevelDebug, v...) }
func (l logger) Infof(f string, v ...any)    { l.logf(slog.LevelDebug, f, v...) }
func (l logger) Warning(v ...any)            { l.log(slog.LevelDebug, v...) }
func (l logger) Warningf(f string, v ...any) { l.logf(slog.LevelDebug, f, v...) }
func (l logger) Error(v ...any)              { l.log(slog.LevelWarn, v...) }
func (l logger) Errorf(f string, v ...any)   { l.logf(slog.LevelWarn, f, v...) }
func (l logger) Fatal(v ...any)              { panic("raft: " + fmt.Sprint(v...)) }
func (l logger) Fatalf(f string, v ...any)   { panic("raft: " + fmt.Sprintf(f, v...)) }
func (l logger) Panic(v ...any)              { panic("raft: " + fmt.Sprint(v...)) }
func (l logger) Panicf(f string, v ...any)   { panic("raft: " + fmt.Sprintf(f, v...)) }
