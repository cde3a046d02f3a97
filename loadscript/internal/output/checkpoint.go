package output

import "github.com/streambus/streambus/loadscript/internal/report"

// Checkpointer writes partial results in the background, so that a slow disk does not delay the measurement.
type Checkpointer struct {
	latest chan *report.Results // not yet written
	done   chan struct{}
}

// NewCheckpointer returns a writer of checkpoints to dir. It passes its first error to failed, and keeps trying.
func NewCheckpointer(dir string, failed func(error)) *Checkpointer {
	c := &Checkpointer{latest: make(chan *report.Results, 1), done: make(chan struct{})}
	go func() {
		defer close(c.done)
		reported := false
		for r := range c.latest {
			if err := WriteFiles(dir, r); err != nil && !reported {
				reported = true
				failed(err)
			}
		}
	}()
	return c
}

// Save takes ownership of r, and replaces a checkpoint that still waits to be written. It does not block. One goroutine
// at a time may call it.
func (c *Checkpointer) Save(r *report.Results) {
	select {
	case <-c.latest:
	default:
	}
	c.latest <- r
}

// Close waits until the last checkpoint is written, so that it cannot overwrite the final results.
func (c *Checkpointer) Close() {
	close(c.latest)
	<-c.done
}
