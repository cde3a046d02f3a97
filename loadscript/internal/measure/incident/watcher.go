package incident

import (
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

const (
	// pollInterval is the time between polls. Each sends one ApiVersions request to every broker.
	pollInterval = 500 * time.Millisecond
	// partitionsPerPoll bounds the cost of metadata: with more partitions, only every nth poll fetches it.
	partitionsPerPoll = 500
	// requestTimeout is how long a broker may take to respond before it counts as down.
	requestTimeout = 5 * time.Second
)

// Watcher polls a cluster on connections of its own. One goroutine at a time may call its methods,
// apart from Restarted and Partitions.
type Watcher struct {
	client   *kgo.Client
	topics   []string
	ctx      context.Context // of the requests, which may outlast a poll
	cancel   context.CancelFunc
	requests sync.WaitGroup

	mu          sync.Mutex
	brokers     map[int32]*peer        // mu guards this and all fields below
	partitions  map[Partition]Replicas // replaced, never modified
	fetching    bool                   // a metadata request is in flight
	disconnects map[int32]int
	tracker     Tracker
}

// peer is a broker that the metadata has listed.
type peer struct {
	addr                     string
	listed, responds, probed bool      // probed: a request is in flight
	respondedAt              time.Time // zero if it never has
}

// NewWatcher connects to every broker, so that the handshakes precede the load. It does not wait long for a broker that
// is unreachable. The caller must close the Watcher.
func NewWatcher(ctx context.Context, config kclient.Config, topics []string) (*Watcher, error) {
	w := &Watcher{topics: topics, brokers: map[int32]*peer{}, disconnects: map[int32]int{}}
	client, err := kgo.NewClient(append(config.Opts("watch"), kgo.RequestRetries(0), kgo.WithHooks(disconnectHook{w}))...)
	if err != nil {
		return nil, err
	}
	w.client = client
	w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	w.poll(ctx, true, requestTimeout)
	w.poll(ctx, false, time.Second) // the first poll found the brokers
	return w, nil
}

// Close releases the connections. It is idempotent.
func (w *Watcher) Close() {
	w.cancel()
	w.requests.Wait()
	w.client.Close()
}

// Run passes each change of an incident to emit, as Tracker.Observe returns it. When ctx ends, it polls a last time.
func (w *Watcher) Run(ctx context.Context, clock pace.Clock, emit func(report.Event)) {
	for n, partitions := 0, 0; ; n++ {
		last := ctx.Err() != nil
		metadata := last || n%(1+partitions/partitionsPerPoll) == 0
		w.poll(w.ctx, metadata, pollInterval/2)
		s := w.state(clock.Now())
		partitions = len(s.Partitions)
		w.mu.Lock()
		changed := w.tracker.Observe(s)
		w.mu.Unlock()
		for _, e := range changed {
			emit(e)
		}
		if last {
			return
		}
		_ = clock.Sleep(ctx, pollInterval) // the next iteration notices cancellation
	}
}

// Restarted is Tracker.Restarted as of the latest poll.
func (w *Watcher) Restarted() (restarted, others []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tracker.Restarted()
}

// Partitions returns the partitions as of the latest metadata. The caller must not modify the map.
func (w *Watcher) Partitions() map[Partition]Replicas {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.partitions
}

// poll sends the requests that are not still in flight, and waits for them up to limit. A slow broker thus delays
// nothing but its own state.
func (w *Watcher) poll(ctx context.Context, metadata bool, limit time.Duration) {
	w.mu.Lock()
	done, sent := make(chan struct{}, len(w.brokers)+1), 0
	send := func(request func(context.Context)) {
		sent++
		w.requests.Go(func() {
			ctx, cancel := context.WithTimeout(w.ctx, requestTimeout)
			defer cancel()
			request(ctx)
			done <- struct{}{}
		})
	}
	if metadata && !w.fetching {
		w.fetching = true
		send(w.fetchMetadata)
	}
	for id, p := range w.brokers {
		if p.listed && !p.probed {
			p.probed = true
			send(func(ctx context.Context) { w.probe(ctx, id, p) })
		}
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for range sent {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

func (w *Watcher) probe(ctx context.Context, id int32, p *peer) {
	err := kclient.Ping(ctx, w.client.Broker(int(id)))
	if err != nil && ctx.Err() == nil { // the broker may accept a new connection
		err = kclient.Ping(ctx, w.client.Broker(int(id)))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.probed, p.responds = false, err == nil
	if p.responds {
		p.respondedAt = time.Now()
	}
}

func (w *Watcher) fetchMetadata(ctx context.Context) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = make([]kmsg.MetadataRequestTopic, len(w.topics))
	for i := range w.topics {
		req.Topics[i].Topic = &w.topics[i]
	}
	resp, err := req.RequestWith(ctx, w.client)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fetching = false
	if err != nil {
		return // the probes show which brokers are unreachable
	}
	for _, p := range w.brokers {
		p.listed = false
	}
	for _, b := range resp.Brokers {
		if w.brokers[b.NodeID] == nil {
			w.brokers[b.NodeID] = &peer{}
		}
		p := w.brokers[b.NodeID]
		p.addr, p.listed = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), true
	}
	partitions := make(map[Partition]Replicas, len(w.partitions))
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		if t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			for key, r := range w.partitions { // keep what is known until a broker can describe the topic
				if key.Topic == *t.Topic {
					partitions[key] = r
				}
			}
		}
		for _, p := range t.Partitions {
			partitions[Partition{*t.Topic, t.TopicID, p.Partition}] = Replicas{p.Leader, p.LeaderEpoch, p.Replicas, p.ISR}
		}
	}
	w.partitions = partitions
}

func (w *Watcher) state(now time.Duration) State {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := State{At: now, Brokers: map[int32]Broker{}, Partitions: w.partitions}
	for id, p := range w.brokers {
		if !p.respondedAt.IsZero() {
			s.Brokers[id] = Broker{Addr: p.addr, Listed: p.listed, Responds: p.responds,
				RespondedAt: now - time.Since(p.respondedAt), Disconnects: w.disconnects[id]}
		}
	}
	return s
}

// disconnectHook counts closed connections, whichever request found them closed.
type disconnectHook struct{ w *Watcher }

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (h disconnectHook) OnBrokerDisconnect(b kgo.BrokerMetadata, _ net.Conn) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.w.disconnects[b.NodeID]++
}
