package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
)

// confirmTime applies the time that an operator has confirmed. One that this broker has not reached would confirm future jumps.
func (b *Broker) confirmTime(ms int64) {
	if ms <= 0 {
		return
	}
	at, now := time.UnixMilli(ms), b.engine.Clock().Stamp()
	if at.Sub(now) > decisions.MaxClockSkew {
		b.o.Logger.Warn("ignoring "+topics.ConfirmedTimeKey+", which is ahead of this broker's clock; correct one of them", "confirmed", at, "now", now)
		return
	}
	b.engine.ConfirmTime(at)
}

// skewProblems names a clock that differs from the majority's, which is zero if unknown.
func skewProblems(wall, majority time.Time) []problem.Problem {
	ahead, way := wall.Sub(majority), "ahead of"
	if majority.IsZero() || ahead.Abs() <= decisions.MaxClockSkew {
		return nil
	}
	if ahead < 0 {
		way = "behind"
	}
	return []problem.Problem{{Code: "clock_skew",
		Message: fmt.Sprintf("the clock is %v %s those of the other brokers; synchronize it with NTP", ahead.Abs().Round(time.Second), way)}}
}

// retentionProblems says how to end the wait after a jump, if the disk is full meanwhile.
func retentionProblems(jump time.Duration, shortages []engine.Shortage) []problem.Problem {
	for _, s := range shortages {
		if jump >= time.Minute && errors.Is(s.Err, engine.ErrFull) {
			return []problem.Problem{{Code: "retention_waits", Message: fmt.Sprintf("the disk is full, and retention does not count %v "+
				"of downtime or clock jumps yet; if the clock is right, run `streambus cluster confirm-time`", jump.Round(time.Minute))}}
		}
	}
	return nil
}
