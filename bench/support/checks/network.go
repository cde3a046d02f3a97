package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/wire"
)

// Parameters of the network probe.
const (
	roundTrips       = 20
	maxRoundTrip     = 5 * time.Millisecond // the limit for "same data centre"
	connectTimeout   = 5 * time.Second
	maxResponseBytes = 4 << 20 // bytes

	// The bandwidth probe requests metadata for topic names that are too long to be valid, with auto-creation off. Any
	// Kafka broker echoes the names in its response and stores nothing.
	namesInRequest  = 32
	nameBytes       = 16 << 10
	bandwidthRounds = 32
)

// Dial connects to a broker.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// network measures the ApiVersions round-trip time to a broker and, optionally, the bandwidth.
func network(ctx context.Context, broker string, secure Dial, bandwidth bool) []Result {
	r := newCheck("round trip to "+broker, fmt.Sprintf("median <= %v", maxRoundTrip))
	if _, _, err := net.SplitHostPort(broker); err != nil {
		broker = net.JoinHostPort(broker, "9092")
	}
	var trips []time.Duration
	c, err := dial(ctx, broker, secure)
	if err == nil {
		defer func() { _ = c.Close() }() // nothing to flush
		trips, err = ping(c)
	}
	if err != nil {
		r.Required = "an ApiVersions response"
		return []Result{r.fatal().judged(err.Error(), false, "start the broker or correct its host:port; add --tls for a TLS listener")}
	}
	if median := trips[len(trips)/2]; len(trips) == 1 {
		r = r.judged(fmt.Sprintf("at most %v (the listener allows one request)", rounded(median)), median <= maxRoundTrip,
			"the only request before authentication includes the setup of its connection: measure on a listener without SASL")
	} else {
		r = r.judged(fmt.Sprintf("median %v, max %v", rounded(median), rounded(trips[len(trips)-1])), median <= maxRoundTrip,
			"every acks=all request takes at least this long: run the load closer to the broker, or report the round-trip time with the results")
	}
	if !bandwidth {
		return []Result{r}
	}
	b := newCheck("bandwidth with "+broker, "any")
	sent, received, err := measureBandwidth(c)
	if err != nil {
		return []Result{r, b.judged(err.Error(), false, "the broker did not respond to large Metadata requests: omit --bandwidth")}
	}
	b.Current = fmt.Sprintf("at least %s/s sent and %s/s received", humanize.Bytes(sent), humanize.Bytes(received))
	return []Result{r, b}
}

func dial(ctx context.Context, broker string, secure Dial) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if secure == nil {
		secure = new(net.Dialer).DialContext
	}
	c, err := secure(ctx, "tcp", broker)
	if err != nil {
		return nil, err
	}
	return c, c.SetDeadline(time.Now().Add(2 * connectTimeout)) // covers the whole probe
}

// ping returns the sorted round-trip times of ApiVersions requests, which need no authentication. It returns only one
// if the broker then closes the connection, as Apache Kafka does on a SASL listener.
func ping(c net.Conn) ([]time.Duration, error) {
	q := wire.NewRequest(wire.KeyAPIVersions)
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{ClientID: "preflight", HasClientID: true}, q)
	var trips []time.Duration
	for range roundTrips {
		start := time.Now()
		if _, err := c.Write(frame); err != nil {
			return nil, err
		}
		response, err := wire.ReadFrame(c, maxResponseBytes, nil)
		if errors.Is(err, wire.ErrFrameTooLarge) { // such as HTTP/1.1 400
			return nil, fmt.Errorf("the server is not a Kafka broker, or it expects TLS: %w", err)
		}
		if len(trips) == 1 && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
			return trips, nil
		}
		if err != nil {
			return nil, fmt.Errorf("no ApiVersions response: %w", err)
		}
		trips = append(trips, time.Since(start))
		if _, body, err := wire.DecodeResponseHeader(response, wire.KeyAPIVersions, 0); err != nil {
			return nil, err
		} else if err := wire.Decode(wire.NewResponse(wire.KeyAPIVersions), 0, body); err != nil {
			return nil, fmt.Errorf("the server is not a Kafka broker: %w", err)
		}
	}
	slices.Sort(trips)
	return trips, nil
}

// measureBandwidth pipelines large requests while reading the responses. It returns bytes/s in each direction.
func measureBandwidth(c net.Conn) (sent, received int64, err error) {
	const version = 4 // the first version that can disable auto-creation
	q := &wire.MetadataRequest{AllowAutoTopicCreation: false}
	for i := range namesInRequest {
		q.Topics = append(q.Topics, wire.MetadataRequestTopic{Name: invalidTopic(i)})
	}
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Version: version, ClientID: "preflight", HasClientID: true}, q)
	begin := time.Now()
	var writer errgroup.Group
	writer.Go(func() (err error) { // ends after the last write or at the deadline of c
		for i := 0; i < bandwidthRounds && err == nil; i++ {
			_, err = c.Write(frame)
		}
		return err
	})
	for range bandwidthRounds {
		response, readErr := wire.ReadFrame(c, maxResponseBytes, nil)
		if readErr != nil {
			err = readErr
			_ = c.Close() // unblocks the writer
			break
		}
		received += int64(len(response)) + wire.SizePrefixBytes
	}
	err = cmp.Or(err, writer.Wait())
	if err == io.EOF {
		err = fmt.Errorf("the broker closed the connection: %w", err)
	}
	took := time.Since(begin).Seconds()
	return int64(float64(len(frame)*bandwidthRounds) / took), int64(float64(received) / took), err
}

// invalidTopic returns a name that is too long for a topic.
func invalidTopic(i int) *string {
	n := fmt.Sprintf("preflight-%0*d", nameBytes-10, i)
	return &n
}

// anyRemote reports whether any broker's address is not loopback.
func anyRemote(brokers []string) bool {
	return slices.ContainsFunc(brokers, func(b string) bool {
		host := host(b)
		ip := net.ParseIP(host)
		return host != "localhost" && (ip == nil || !ip.IsLoopback())
	})
}

func host(broker string) string {
	if h, _, err := net.SplitHostPort(broker); err == nil {
		return h
	}
	return broker
}
