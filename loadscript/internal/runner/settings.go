package runner

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// clientID returns the option for a flow's own client ID, if it has one. It must follow the shared options.
func clientID(id string) []kgo.Opt {
	if id == "" {
		return nil
	}
	return []kgo.Opt{kgo.ClientID(id)}
}

// fetchOpts returns the options for a consumer's fetch settings.
func fetchOpts(f plan.Fetch) []kgo.Opt {
	most := cmp.Or(f.MaxBytes, plan.DefaultFetchBytes)
	opts := []kgo.Opt{
		kgo.FetchMaxWait(cmp.Or(f.MaxWait, plan.DefaultFetchWait)),
		kgo.FetchMinBytes(int32(max(f.MinBytes, 1))),
		kgo.FetchMaxBytes(int32(most)),
		kgo.BrokerMaxReadBytes(int32(2 * max(most, plan.DefaultFetchBytes))), // a response may exceed its limit by a batch
	}
	if f.Rack != "" {
		opts = append(opts, kgo.Rack(f.Rack))
	}
	if f.PartitionBytes > 0 {
		opts = append(opts, kgo.FetchMaxPartitionBytes(int32(f.PartitionBytes)))
	}
	return opts
}
