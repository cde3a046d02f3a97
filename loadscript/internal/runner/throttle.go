package runner

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/measure"
)

// throttleHook passes a client's throttle times to the metrics.
type throttleHook struct{ to *measure.Throttle }

var _ kgo.HookBrokerThrottle = throttleHook{}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (h throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	h.to.Record(d, time.Now())
}
