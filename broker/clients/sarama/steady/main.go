// Command steady writes and reads with Sarama's default settings until its input ends: steady ADDRESSES TOPIC. It
// prints "on" for each second in which it did both, and at the end "pass", or "fail" and what a user would have seen.
// Sarama defaults to acks=1, so records lost with the leader are not an error.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

type steady struct {
	acked, read atomic.Int64
	mu          sync.Mutex
	errors      []string
}

func (s *steady) fail(what string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errors = append(s.errors, fmt.Sprintf("%s: %v", what, err))
}

func main() {
	s := &steady{}
	s.run(strings.Split(os.Args[1], ","), os.Args[2])
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.errors) > 0 {
		fmt.Printf("fail\t%d errors, first %s\n", len(s.errors), s.errors[0])
		return
	}
	fmt.Println("pass")
}

func (s *steady) run(addresses []string, topic string) {
	c := sarama.NewConfig()
	c.Producer.Return.Successes = true
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(addresses, topic, c)
	if err != nil {
		s.fail("group", err)
		return
	}
	go func() {
		for {
			if err := group.Consume(context.Background(), []string{topic}, s); err != nil {
				s.fail("group", err)
			}
		}
	}()
	p, err := sarama.NewAsyncProducer(addresses, c)
	if err != nil {
		s.fail("producer", err)
		return
	}
	var heard sync.WaitGroup
	heard.Go(func() {
		for range p.Successes() {
			s.acked.Add(1)
		}
	})
	heard.Go(func() {
		for err := range p.Errors() {
			s.fail("send", err.Err)
		}
	})
	over := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(over)
	}()
	clock := time.NewTicker(20 * time.Millisecond)
	defer clock.Stop()
	var acked, read int64
	for i := 0; ; i++ {
		select {
		case <-clock.C:
			p.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(fmt.Sprint(i))}
		case <-over:
			p.AsyncClose()
			heard.Wait()
			return
		}
		if a, r := s.acked.Load(), s.read.Load(); i%50 == 49 && a > acked && r > read {
			fmt.Println("on")
			acked, read = a, r
		}
	}
}

func (s *steady) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (s *steady) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (s *steady) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		s.read.Add(1)
		session.MarkMessage(m, "")
	}
	return nil
}
