package health

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/text"
)

// storage reports the problems of the engine, which does not know their codes.
type storage struct{ e *engine.Engine }

// Problems implements problem.Reporter.
func (s storage) Problems() []problem.Problem {
	e := s.e
	all := slices.Concat(setAsideProblems(e.Copies(), time.Now()), skewProblems(e.Clock().Wall(), e.MajorityTime()),
		retentionProblems(e.Clock().Jump(), e.Shortages()), diskLimitProblems(e.DiskStatus()))
	if pending := e.Flushing(); pending > stallThreshold {
		all = append(all, problem.Problem{Code: problem.DiskHangs,
			Message: fmt.Sprintf("disk has been stalled for %v and producers are blocked; check dmesg and iostat -x 1",
				pending.Round(time.Second))})
	}
	for _, l := range e.Shortages() {
		code := problem.DiskFull
		if errors.Is(l.Err, engine.ErrResourceExhausted) {
			code = problem.FilesExhausted
		}
		all = append(all, problem.Problem{Code: code, Message: fmt.Sprintf("since %s: %v", l.Since.UTC().Format(time.RFC3339), l.Err)})
	}
	if n := e.CorruptRanges(); n > 0 {
		all = append(all, problem.Problem{Code: problem.RecordsDamaged,
			Message: text.Plural(n, "offset range") + " corrupt and not served; the broker's log has the offsets and the fix"})
	}
	return all
}
