// Reporting runs idempotent Sarama producers on command, and prints their delivery reports: reporting ADDRESSES.
// reporting_test.go has the protocol. The bursts run one at a time, without pauses, and the producers stay open.
package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

var producers = map[string]sarama.SyncProducer{}

func main() {
	for {
		var name, topic, keep string
		var partitions, first, count int
		if _, err := fmt.Scanln(&name, &topic, &partitions, &first, &count, &keep); err != nil {
			return
		}
		var messages []*sarama.ProducerMessage
		report := []any{"ack", name}
		for n := first; n < first+count; n++ {
			value := sarama.StringEncoder(fmt.Sprint(name, " ", n))
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: int32(n % partitions), Value: value})
			report = append(report, n)
		}
		if err := send(name, messages); err != nil {
			report = []any{"error", name, err}
		}
		fmt.Println(report...)
		fmt.Println("done", name)
	}
}

func send(name string, messages []*sarama.ProducerMessage) error {
	if producers[name] == nil {
		c := sarama.NewConfig()
		c.Net.MaxOpenRequests = 1
		c.Producer.Idempotent, c.Producer.Return.Successes = true, true
		c.Producer.RequiredAcks, c.Producer.Partitioner = sarama.WaitForAll, sarama.NewManualPartitioner
		if strings.HasSuffix(name, "-txn") {
			c.Producer.Transaction.ID = name
		}
		p, err := sarama.NewSyncProducer(strings.Split(os.Args[1], ","), c)
		if err != nil {
			return err
		}
		producers[name] = p
	}
	p := producers[name]
	if !p.IsTransactional() {
		return p.SendMessages(messages)
	}
	if err := p.BeginTxn(); err != nil {
		return err
	}
	if err := p.SendMessages(messages); err != nil {
		return err
	}
	return p.CommitTxn()
}
