package mirror

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadline(t *testing.T) {
	const s = time.Second
	source := &Cluster{Timeout: 10 * s}
	for name, c := range map[string]struct {
		rows    []Row
		request time.Duration // to the target
		err     error
		after   time.Duration
		want    error
	}{
		"the source is slow":        {[]Row{{}}, 1 * s, nil, 10 * s, errSourceSlow},
		"it is busy":                {[]Row{{CaughtUp: time.Now()}}, 60 * s, nil, 10 * s, errSourceSlow},
		"it is half lost":           {[]Row{{Err: requestError{io.EOF, source}}}, 60 * s, nil, 10 * s, errSourceSlow},
		"the target pauses":         {[]Row{{Err: requestError{io.EOF, nil}}}, 11 * s, nil, 30 * s, errTargetSlow},
		"the target stays slow":     {[]Row{{}}, 60 * s, nil, 30 * s, errTargetSlow},
		"the target is unreachable": {nil, 0, io.EOF, 30 * s, errTargetSlow},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, expire := context.WithCancelCause(t.Context())
			d := deadline{source: source, target: &Cluster{}, rows: func() []Row { return c.rows }, expire: expire}
			began := time.Now()
			d.restart()
			d.target.waits.begin()
			time.AfterFunc(c.request, func() { d.target.waits.end(c.err) })
			<-ctx.Done()
			if time.Since(began) != c.after || !errors.Is(context.Cause(ctx), c.want) {
				t.Errorf("%s: after %v: %v", name, time.Since(began), context.Cause(ctx))
			}
		})
	}
}
