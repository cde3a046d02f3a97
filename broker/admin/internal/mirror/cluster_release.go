package mirror

import (
	"context"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// checkTargetRelease refuses a target with a broker, running or not, that lacks wire.TagChecksRetries. Such a broker could
// drop the records of a producer that moves. The tag is the newest of the capabilities that the mirror relies on, so it
// stands for the others, such as topic defaults. A failback needs none of them.
func (m *mirror) checkTargetRelease(ctx context.Context) error {
	if m.purpose == forBack || m.targetChecked {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.target.Timeout)
	defer cancel()

	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	req.UnknownTags.Set(wire.TagChecksRetries, nil)
	resp, err := req.RequestWith(ctx, m.target)
	if err == nil {
		err = kafka.Error(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return m.target.wrap(err, "describe the brokers", "DESCRIBE on the cluster")
	}

	for _, b := range resp.Brokers {
		capable := false
		b.UnknownTags.Each(func(tag uint32, _ []byte) { capable = capable || tag == wire.TagChecksRetries })
		if !capable {
			return permanentf("%s is not a StreamBus cluster, or has a broker whose release is too old to be mirrored to; "+
				"upgrade it through 0.9, or stop all its brokers and upgrade them together", m.target.Name)
		}
	}
	m.targetChecked = true
	return nil
}
