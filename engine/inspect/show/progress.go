package show

import (
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/streambus/streambus/internal/columns"
)

// Progress shows a progress line on a terminal.
type Progress struct {
	w     io.Writer // nil: not a terminal
	begun time.Time
	last  time.Time
	shown bool
}

// The line appears only for slow work, and updates at a readable rate.
const (
	showAfter = time.Second
	interval  = 200 * time.Millisecond
)

// NewProgress returns a Progress for stderr. It shows nothing unless stderr is a terminal.
func NewProgress(stderr io.Writer) *Progress {
	p := &Progress{begun: time.Now()}
	if columns.ANSI(stderr) > 0 {
		p.w = stderr
	}
	return p
}

// Callback returns a function for inspect.Options.Progress, or nil if there is no terminal.
func (p *Progress) Callback() func(file string, done, total int64) {
	if p.w == nil {
		return nil
	}
	return func(file string, done, total int64) {
		now := time.Now()
		if now.Sub(p.begun) < showAfter || now.Sub(p.last) < interval || total == 0 {
			return
		}
		p.last, p.shown = now, true
		fmt.Fprintf(p.w, "\r\x1b[K%3d%% %s", done*100/total, oneLine(filepath.Join(filepath.Base(filepath.Dir(file)), filepath.Base(file))))
	}
}

// Clear erases the line.
func (p *Progress) Clear() {
	if p.shown {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.shown = false
	}
}
