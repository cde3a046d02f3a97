//go:build clients

package clients

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// franzDriver runs franz-go in the test's process.
type franzDriver struct {
	r       *reporters
	clients sync.Map // *kgo.Client by name
}

func startFranzDriver(r *reporters) driver {
	f := &franzDriver{r: r}
	r.t.Cleanup(func() {
		for name := range f.clients.Range {
			f.close(name.(string))
		}
	})
	return f
}

// client returns the client with this name, which it creates with the options if the name is new.
func (f *franzDriver) client(name string, options ...kgo.Opt) *kgo.Client {
	if c, ok := f.clients.Load(name); ok {
		return c.(*kgo.Client)
	}
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.r.seeds...), kgo.ClientID(name), kgo.MetadataMinAge(250*time.Millisecond))...)
	if err != nil {
		panic(err) // only invalid options cause that
	}
	f.clients.Store(name, c)
	return c
}

func (f *franzDriver) reportError(name string, err error) {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		f.r.report("error", name, code.Message, err)
	} else if errors.As(err, new(*kgo.ErrDataLoss)) {
		// The exceptions that allow "other" for a closed connection must not allow a truncation.
		f.r.report("error", name, "truncation", err)
	} else if err != nil {
		f.r.report("error", name, "other", err)
	}
}

func (f *franzDriver) close(name string) {
	if c, ok := f.clients.LoadAndDelete(name); ok {
		go c.(*kgo.Client).Close()
	}
}

func (f *franzDriver) consume(name string, topics []string) {
	c := f.client(name, kgo.ConsumerGroup(name), kgo.ConsumeTopics(topics...), kgo.FetchMaxWait(500*time.Millisecond))
	go func() {
		for {
			fetches := c.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			fetches.EachError(func(_ string, _ int32, err error) { f.reportError(name, err) })
			for _, r := range fetches.Records() {
				value := string(r.Value)
				if r.Value == nil {
					value = "null"
				}
				f.r.report("record", name, r.Topic, r.Partition, value)
			}
		}
	}()
}

func (f *franzDriver) send(b burst) {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if isTransactional(b.name) {
		options = append(options, kgo.TransactionalID(b.name), kgo.TransactionTimeout(time.Minute))
	} else if !isIdempotent(b.name) {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	c := f.client(b.name, options...)
	go func() {
		f.reportError(b.name, f.produce(f.r.t.Context(), c, b))
		f.r.report("done", b.name)
	}()
}

func (f *franzDriver) produce(ctx context.Context, c *kgo.Client, b burst) error {
	transactional := isTransactional(b.name)
	if transactional {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
	}
	var failed error
	ack := []any{"ack", b.name}
	var pending sync.WaitGroup
	for n := b.first; n < b.first+b.count; n++ {
		pending.Add(1)
		record := &kgo.Record{Topic: b.topic, Partition: int32(n % b.partitions), Value: fmt.Append(nil, b.name, " ", n)}
		c.Produce(ctx, record, func(_ *kgo.Record, err error) { // the client calls one at a time
			defer pending.Done()
			if err != nil {
				failed = err
			} else {
				ack = append(ack, n)
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	pending.Wait()
	if transactional {
		failed = errors.Join(failed, c.EndTransaction(ctx, kgo.TransactionEndTry(failed == nil)))
	}
	if failed == nil || !transactional {
		f.r.report(ack...)
	}
	return failed
}
