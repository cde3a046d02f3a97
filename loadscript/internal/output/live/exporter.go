package live

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// Exporter is the output.Output of live metrics. Server and Pusher are nil unless they deliver the Metrics.
type Exporter struct {
	*Metrics
	Server *Server
	Pusher *Pusher
}

// Start implements output.Output. The metrics are available from the beginning.
func (*Exporter) Start() error { return nil }

// Update implements output.Output.
func (e *Exporter) Update(r *report.Results) { e.SetResults(r) }

// Close implements output.Output.
func (e *Exporter) Close() (err error) {
	if e.Pusher != nil {
		err = e.Pusher.Close()
	}
	if e.Server != nil {
		if stopErr := e.Server.Close(); stopErr != nil {
			err = errors.Join(err, fmt.Errorf("stop metrics server: %w", stopErr))
		}
	}
	return err
}
