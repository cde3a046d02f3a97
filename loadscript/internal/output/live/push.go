package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// pushEvery is the sampling interval, pushTimeout limits one request, and closeTimeout limits all requests in Close.
const (
	pushEvery    = 5 * time.Second
	pushTimeout  = 5 * time.Second
	closeTimeout = 10 * time.Second
)

// A request that fails temporarily is retried with exponential backoff. Newer requests queue behind it, because the
// endpoint needs each series' samples in order.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 5 * time.Second
	maxQueued  = 120 // requests (ten minutes); the oldest is dropped first
)

// Pusher sends the metrics to a Prometheus remote-write 1.0 endpoint every 5 s.
type Pusher struct {
	url      string
	agent    string
	registry *prometheus.Registry
	client   *http.Client
	series   series
	stop     context.CancelFunc
	wg       sync.WaitGroup

	// Owned by the goroutine until it exits.
	queue  [][]byte // unsent requests, oldest first
	retry  time.Duration
	err    error // of the last request
	failed int   // dropped requests
	sent   int
}

// NewPusher starts sending. It calls report once, from another goroutine, on the first failure.
func NewPusher(endpoint string, m *Metrics, report func(error)) (*Pusher, error) {
	u, err := url.Parse(endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return nil, fmt.Errorf("invalid remote-write URL %q: want a URL such as http://prometheus:9090/api/v1/write", endpoint)
	}
	p := &Pusher{url: endpoint, agent: "loadscript/" + m.version, registry: prometheus.NewRegistry(),
		client: &http.Client{Timeout: pushTimeout, Transport: &http.Transport{}}}
	p.registry.MustRegister(m)
	p.series.instance, _ = os.Hostname() // on error the label is empty and omitted
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	p.wg.Go(func() { p.run(ctx, report) })
	return p, nil
}

func (p *Pusher) run(ctx context.Context, report func(error)) {
	tick := time.NewTicker(pushEvery)
	defer tick.Stop()
	reported := false
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			p.sample(time.Now())
		case <-again:
		}
		again = nil
		if !p.send(ctx) {
			again = time.After(p.retry)
		}
		if p.err != nil && !reported && ctx.Err() == nil {
			reported = true
			report(p.err)
		}
	}
}

// Close sends the final values and staleness markers. It returns an error if the last request failed.
func (p *Pusher) Close() error {
	p.stop()
	p.wg.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	p.sample(time.Now())
	p.add(p.series.end())
	for !p.send(ctx) && pace.Sleep(ctx, p.retry) == nil {
	}
	p.failed += len(p.queue)
	p.client.CloseIdleConnections()
	if p.err != nil {
		return fmt.Errorf("live: remote write to %s: %w (%d of %d requests failed)", p.url, p.err, p.failed, p.failed+p.sent)
	}
	return nil
}

// sample queues the current values.
func (p *Pusher) sample(now time.Time) {
	families, err := p.registry.Gather()
	if err != nil {
		p.err = err
		p.failed++
		return
	}
	p.add(p.series.request(families, now))
}

func (p *Pusher) add(request []byte) {
	if len(request) == 0 {
		return
	}
	if len(p.queue) == maxQueued {
		p.queue = p.queue[1:]
		p.failed++
	}
	p.queue = append(p.queue, request)
}

// send sends the queued requests. It returns false if the caller should retry after p.retry.
func (p *Pusher) send(ctx context.Context) bool {
	for len(p.queue) > 0 {
		retriable, err := p.post(ctx, p.queue[0])
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return false // Close sends it
		}
		p.err = err
		if err != nil && retriable {
			p.retry = backoff.Next(p.retry, firstRetry, lastRetry)
			return false
		}
		p.queue, p.retry = p.queue[1:], 0
		if err != nil {
			p.failed++
		} else {
			p.sent++
		}
	}
	return true
}

// post sends one request and reports whether an error is retriable.
func (p *Pusher) post(ctx context.Context, body []byte) (retriable bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(snappy.Encode(nil, body)))
	if err != nil {
		return false, err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "snappy")
	req.Header.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	req.Header.Set("User-Agent", p.agent)
	resp, err := p.client.Do(req)
	if err != nil {
		return true, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // only for the error message
	if resp.StatusCode/100 != 2 {
		return resp.StatusCode/100 == 5 || resp.StatusCode == http.StatusTooManyRequests,
			fmt.Errorf("%s %s", resp.Status, strings.TrimSpace(string(text)))
	}
	return false, nil
}
