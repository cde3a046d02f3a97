package health

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/steady"
)

// skewProblems names a clock that differs from the majority's, which is zero if unknown.
func skewProblems(wall, majority time.Time) []problem.Problem {
	ahead, way := wall.Sub(majority), "ahead of"
	if majority.IsZero() || ahead.Abs() <= steady.MaxSkew {
		return nil
	}
	if ahead < 0 {
		way = "behind"
	}
	return []problem.Problem{{Code: problem.ClockSkew,
		Message: fmt.Sprintf("the clock is %v %s those of the other brokers; synchronize it with NTP", ahead.Abs().Round(time.Second), way)}}
}

// longWeekend is the longest gap that counts as ordinary downtime. The alert StreamBusClockJump has the same threshold.
const longWeekend = 5 * 24 * time.Hour

// retentionProblems says how to end the wait after a jump, if that exceeds a day or the disk is full meanwhile.
func retentionProblems(jump time.Duration, shortages []engine.Shortage) []problem.Problem {
	for _, s := range shortages {
		if jump >= time.Minute && errors.Is(s.Err, engine.ErrFull) {
			return []problem.Problem{{Code: problem.RetentionWaits, Message: fmt.Sprintf("the disk is full, and retention does not count %v "+
				"of downtime or clock jumps yet; if the clock is right, run `streambus cluster confirm-time`", jump.Round(time.Minute))}}
		}
	}
	if jump > 24*time.Hour {
		return []problem.Problem{{Code: problem.RetentionWaits, Notice: jump <= longWeekend,
			Message: fmt.Sprintf("retention waits up to a day before it counts %.0f hours "+
				"of downtime or clock jumps; correct the clock now if it is wrong, or end the wait with `streambus cluster confirm-time`", jump.Hours())}}
	}
	return nil
}
