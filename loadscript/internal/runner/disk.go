package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// FreeSpace returns the free bytes of a directory, and its path.
type FreeSpace func() (free int64, dir string, err error)

// minFreeSpace is slightly more than a broker's reserve (log.reserve.bytes), below which it rejects records.
const minFreeSpace = 96 << 20

// diskFullError is the cause with which a run cancels itself. It says what is left, and what to do.
type diskFullError string

func (e diskFullError) Error() string { return string(e) }

// diskFull returns the text of the diskFullError that ended ctx, or "".
func diskFull(ctx context.Context) string {
	var full diskFullError
	errors.As(context.Cause(ctx), &full)
	return string(full)
}

// checkDisk ends the run if the brokers that it started have no space left and have stopped accepting records. Producers
// retry a full disk's error, so they may show only as a second without an acknowledgement.
func (s *scenario) checkDisk(row *report.Second) {
	stalled := row.Acked == 0 && row.InFlight > 0 && row.WidthNs > int64(time.Second/2) && s.Timeline.ActiveFaults() == ""
	if row.Errors == 0 && !stalled {
		return
	}
	if full := s.opts.lackOfSpace(); full != "" {
		s.opts.endRun(full)
	}
}

// lackOfSpace describes the brokers' disk if it is known to be full, and otherwise returns "".
func (o *Options) lackOfSpace() diskFullError {
	if o.FreeSpace == nil {
		return ""
	}
	free, dir, err := o.FreeSpace()
	if err != nil || free >= minFreeSpace {
		return ""
	}
	return diskFullError(fmt.Sprintf("%s left in %s: free some space, set TMPDIR to a larger disk, or give the topics a retention.ms",
		humanize.ShortBytes(free), dir))
}

// withEndRun returns a context that opts.endRun cancels, so that the run ends as quickly as after an interrupt.
func withEndRun(parent context.Context, opts *Options) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	note := opts.Note
	opts.endRun = func(cause diskFullError) {
		if ctx.Err() == nil {
			note("ending the run, because the brokers' disk is full: %v", cause)
			cancel(cause)
		}
	}
	return ctx, cancel
}
