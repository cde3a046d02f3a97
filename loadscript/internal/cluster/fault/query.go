package fault

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// responseWindow is how long queryAll waits for further responses after the first.
const responseWindow = 200 * time.Millisecond

// queryAll sends a request to all brokers concurrently and returns the response with the highest rank. During a fault,
// a paused broker does not respond and a partitioned one has stale metadata.
func queryAll[R kmsg.Response](ctx context.Context, client *kgo.Client, newRequest func() kmsg.Request,
	rank func(R) int64) (best R, err error) {
	brokers := client.DiscoveredBrokers()
	if len(brokers) == 0 {
		brokers = client.SeedBrokers()
	}
	// any broker; this also makes the client discover the others
	senders := []func(context.Context, kmsg.Request) (kmsg.Response, error){client.Request}
	for _, b := range brokers {
		senders = append(senders, b.Request)
	}
	type result struct {
		resp kmsg.Response
		err  error
	}
	results := make(chan result, len(senders))
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, request := range senders {
		wg.Go(func() {
			resp, err := request(ctx, newRequest())
			results <- result{resp, err}
		})
	}
	var enough <-chan time.Time
	found := false
	for range senders {
		select {
		case a := <-results:
			if a.err != nil {
				err = a.err
				continue
			}
			if r, ok := a.resp.(R); ok && (!found || rank(r) > rank(best)) {
				best, found = r, true
			}
			if enough == nil {
				enough = time.After(responseWindow)
			}
		case <-enough:
			return best, nil
		}
	}
	if found {
		err = nil
	}
	return best, err
}
