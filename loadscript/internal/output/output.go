package output

import (
	"errors"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Output is a destination that follows a run while it lasts. One that needs every sample and event also implements
// report.Sink.
type Output interface {
	// Start is called once the run can no longer be refused. Until then, an output leaves an earlier run's results alone.
	Start() error
	// Update receives partial results now and then, and finally the complete ones. It must not block.
	Update(*report.Results)
	// Close returns the errors of the whole run. It is called once, even if Start never was.
	Close() error
}

// Dir is the Output that streams samples and checkpoints to the results directory. WriteFiles adds the final results.
type Dir struct {
	*Recorder
	path        string
	checkpoints *Checkpointer
	started     bool
	startErr    error
}

// OpenDir checks that a run can write to path. failed receives the first error of a checkpoint.
func OpenDir(path string, p *plan.Plan, failed func(error)) (*Dir, error) {
	if err := PrepareDir(path); err != nil {
		return nil, err
	}
	return &Dir{Recorder: NewRecorder(p), path: path, checkpoints: NewCheckpointer(path, failed)}, nil
}

// Start implements Output.
func (d *Dir) Start() error {
	d.started, d.startErr = true, d.Open(d.path)
	return d.startErr
}

// Update implements Output. It skips the final results, whose verdict still depends on Close.
func (d *Dir) Update(r *report.Results) {
	if d.started && r.Partial {
		d.checkpoints.Save(r)
	}
}

// Close implements Output.
func (d *Dir) Close() error {
	d.checkpoints.Close()
	return errors.Join(d.startErr, d.Recorder.Close())
}
