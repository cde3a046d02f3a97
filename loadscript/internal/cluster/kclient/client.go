package kclient

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/wire/client"
)

// ErrUnreachable wraps an error that prevented the use of the cluster. The measurement is missing or incomplete.
var ErrUnreachable = errors.New("the cluster cannot be reached")

// Dial connects to a broker.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Config says how to reach a cluster.
type Config struct {
	Brokers  []string // bootstrap addresses
	Security client.Security
	Dial     Dial // nil dials TCP, with TLS if Security has it
}

// Opts returns the options that all of loadscript's clients share. name becomes part of the client ID.
func (c Config) Opts(name string) []kgo.Opt {
	list := []kgo.Opt{
		kgo.SeedBrokers(c.Brokers...),
		kgo.ClientID("loadscript-" + name),
		kgo.SoftwareNameAndVersion("loadscript", "1"),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.DisableClientMetrics(),
		// the Java client's default; with franz-go's 30 s, a light load would measure reconnects
		kgo.ConnIdleTimeout(9 * time.Minute),
		// Kafka's Java client backs off for 50 ms to 1 s. franz-go's default reaches 2.5 s, which would be measured as
		// broker recovery time.
		kgo.RetryBackoffFn(func(tries int) time.Duration {
			return backoff.After(tries, 50*time.Millisecond, time.Second)
		}),
	}
	list = append(list, c.Security.Opts()...)
	if c.Dial != nil {
		return append(list, kgo.Dialer(c.Dial)) // replaces DialTimeout
	}
	return append(list, kgo.DialTimeout(5*time.Second))
}

// StampHeader returns the value of a record's stamp header, or nil if it has none.
func StampHeader(r *kgo.Record) (header []byte) {
	for _, h := range r.Headers {
		if h.Key == stamps.Header {
			header = h.Value
			if header == nil {
				header = []byte{}
			}
		}
	}
	return header
}
