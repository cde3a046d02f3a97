// Reporting runs Sarama producers and consumers on command, and prints what they report: reporting default|max ADDRESSES.
// The first argument selects the protocol version. reporting_test.go has the protocol. A burst has no pauses.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// clients has each open producer and consumer group, by name.
var clients sync.Map

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		go run(lines.Text())
	}
}

func run(line string) {
	var command, name, topic string
	var partitions, first, count int
	_, _ = fmt.Sscan(line, &command, &name, &topic, &partitions, &first, &count) // only send has all fields
	switch command {
	case "send":
		reportError(name, send(name, topic, partitions, first, count))
	case "consume":
		reportError(name, consume(name, strings.Split(topic, ",")))
	default:
		if c, ok := clients.LoadAndDelete(name); ok {
			reportError(name, c.(io.Closer).Close())
		}
	}
	fmt.Println("done", name)
}

func reportError(name string, err error) {
	var code sarama.KError
	if errors.As(err, &code) {
		fmt.Printf("error %s KError(%d) %v\n", name, code, err)
	} else if err != nil {
		fmt.Println("error", name, "other", err)
	}
}

func config(name string) *sarama.Config {
	c := sarama.NewConfig()
	c.ClientID = name
	if os.Args[1] == "max" {
		c.Version = sarama.MaxVersion
	}
	return c
}

func producer(name string) (sarama.SyncProducer, error) {
	if p, ok := clients.Load(name); ok {
		return p.(sarama.SyncProducer), nil
	}
	c := config(name)
	c.Net.MaxOpenRequests = 1
	c.Producer.Idempotent, c.Producer.Return.Successes = !strings.HasSuffix(name, "-plain"), true
	c.Producer.RequiredAcks, c.Producer.Partitioner = sarama.WaitForAll, sarama.NewManualPartitioner
	c.Producer.Retry.Max, c.Producer.Transaction.Retry.Max = 2000, 2000
	c.Producer.Timeout = 25 * time.Second
	if strings.HasSuffix(name, "-txn") {
		c.Producer.Transaction.ID = name
	}
	p, err := sarama.NewSyncProducer(strings.Split(os.Args[2], ","), c)
	if err == nil {
		clients.Store(name, p)
	}
	return p, err
}

func send(name, topic string, partitions, first, count int) error {
	p, err := producer(name)
	if err == nil && p.IsTransactional() {
		err = p.BeginTxn()
	}
	if err != nil {
		return err
	}
	var messages []*sarama.ProducerMessage
	ack := []any{"ack", name}
	for n := first; n < first+count; n++ {
		value := sarama.StringEncoder(fmt.Sprint(name, " ", n))
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: int32(n % partitions), Value: value, Metadata: n})
		ack = append(ack, n)
	}
	var failed sarama.ProducerErrors
	if err := p.SendMessages(messages); err != nil && !errors.As(err, &failed) {
		return err
	}
	for _, f := range failed {
		reportError(name, f.Err)
		ack = slices.DeleteFunc(ack, func(n any) bool { return n == f.Msg.Metadata })
	}
	if p.IsTransactional() {
		if len(failed) > 0 {
			return p.AbortTxn()
		}
		if err := p.CommitTxn(); err != nil {
			return err
		}
	}
	fmt.Println(ack...)
	return nil
}

func consume(name string, topics []string) error {
	c := config(name)
	c.Consumer.Offsets.Initial, c.Consumer.Return.Errors = sarama.OffsetOldest, true
	c.Consumer.Group.Session.Timeout = 45 * time.Second
	group, err := sarama.NewConsumerGroup(strings.Split(os.Args[2], ","), name, c)
	if err != nil {
		return err
	}
	clients.Store(name, group)
	go func() {
		for err := range group.Errors() {
			reportError(name, err)
		}
	}()
	for {
		err := group.Consume(context.Background(), topics, printer(name))
		if errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return nil
		}
		reportError(name, err)
		time.Sleep(time.Second)
	}
}

// printer prints the records of the consumer that it names.
type printer string

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		value := string(m.Value)
		if m.Value == nil {
			value = "null"
		}
		fmt.Println("record", p, m.Topic, m.Partition, value)
		session.MarkMessage(m, "")
	}
	return nil
}
