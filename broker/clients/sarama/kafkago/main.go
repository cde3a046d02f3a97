// Kafkago runs producers and consumers of segmentio/kafka-go on command, and prints what they report: kafkago ADDRESSES.
// reporting_test.go has the protocol. A burst has no pauses.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"
)

// clients has each open writer and reader, by name.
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
		send(name, topic, partitions, first, count)
	case "consume":
		consume(name, strings.Split(topic, ","))
	default:
		if c, ok := clients.LoadAndDelete(name); ok {
			reportError(name, c.(io.Closer).Close())
		}
	}
	fmt.Println("done", name)
}

func reportError(name string, err error) {
	if code, ok := errors.AsType[kafka.Error](err); ok {
		fmt.Printf("error %s Error(%d) %v\n", name, code, err)
	} else if err != nil {
		fmt.Println("error", name, "other", err)
	}
}

func send(name, topic string, partitions, first, count int) {
	writer, _ := clients.LoadOrStore(name, &kafka.Writer{
		Addr: kafka.TCP(strings.Split(os.Args[1], ",")...), Transport: &kafka.Transport{ClientID: name},
		RequiredAcks: kafka.RequireAll, MaxAttempts: 2000, ReadTimeout: 25 * time.Second, WriteTimeout: 25 * time.Second,
		Balancer: kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.WriterData.(int) }),
	})
	var messages []kafka.Message
	ack := []any{"ack", name}
	for n := first; n < first+count; n++ {
		messages = append(messages, kafka.Message{Topic: topic, Value: fmt.Append(nil, name, " ", n), WriterData: n % partitions})
		ack = append(ack, n)
	}

	if err := writer.(*kafka.Writer).WriteMessages(context.Background(), messages...); err != nil {
		reportError(name, err)
		return
	}
	fmt.Println(ack...)
}

func consume(name string, topics []string) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: strings.Split(os.Args[1], ","), GroupID: name, GroupTopics: topics,
		Dialer: &kafka.Dialer{ClientID: name}, SessionTimeout: 45 * time.Second, CommitInterval: time.Second})
	clients.Store(name, reader)
	for {
		m, err := reader.ReadMessage(context.Background())
		switch {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			reportError(name, err)
			time.Sleep(time.Second)
		case m.Value == nil:
			fmt.Println("record", name, m.Topic, m.Partition, "null")
		default:
			fmt.Println("record", name, m.Topic, m.Partition, string(m.Value))
		}
	}
}
