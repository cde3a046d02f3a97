package proof

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/recovery/plantest"
)

// errUnplanned means that a start has differed from its recovery plan (L7).
var errUnplanned = errors.New("the start differs from its plan")

// openAsPlanned is engine.Open for a crashed or damaged image. It also checks L7.
func openAsPlanned(o engine.Options) (*engine.Engine, error) {
	p, err := plantest.Predict(cmp.Or[disk.FS](o.FS, disk.OS{}), o.Dir)
	if err != nil {
		return nil, err
	}
	e, err := engine.Open(context.Background(), o)
	if wrong := p.Check(err, func(name string) error { _, err := e.OpenLog(name, engine.LogOptions{}); return err }); wrong != nil {
		if err == nil {
			_ = e.Close() // the test fails anyway
		}
		return nil, fmt.Errorf("%w: %v", errUnplanned, wrong)
	}
	return e, err
}
