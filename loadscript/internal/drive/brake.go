package drive

import (
	"sync"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// brake stops the offering before the stages are over.
type brake struct {
	timeline *Timeline
	once     sync.Once
	pulled   chan struct{} // closed when a threshold stops the offering
}

// pull stops the offering, once: a threshold that must abort cannot hold any more.
func (b *brake) pull(why string) {
	b.once.Do(func() {
		b.timeline.Start(report.Event{Kind: "abort", Name: why})
		close(b.pulled)
	})
}

// isPulled says whether a threshold has stopped the offering.
func (b *brake) isPulled() bool {
	select {
	case <-b.pulled:
		return true
	default:
		return false
	}
}
