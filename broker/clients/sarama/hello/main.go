// Command hello sends a record with Sarama and reads it back: hello ADDRESS TOPIC [CA [CERTIFICATE KEY]]. CA is a file
// in PEM, or none for a plaintext connection.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	if err := hello(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Printf("fail\t%v\n", err)
		os.Exit(1)
	}
	fmt.Println("pass")
}

func hello(addr, topic string, files []string) error {
	c := sarama.NewConfig()
	c.Producer.Return.Successes = true
	if ms, err := strconv.Atoi(os.Getenv("TIMEOUT_MS")); err == nil {
		c.Net.DialTimeout, c.Net.ReadTimeout = time.Duration(ms)*time.Millisecond, time.Duration(ms)*time.Millisecond
	}
	if len(files) > 0 {
		ca, err := os.ReadFile(files[0])
		if err != nil {
			return err
		}
		c.Net.TLS.Enable, c.Net.TLS.Config = true, &tls.Config{RootCAs: x509.NewCertPool()}
		c.Net.TLS.Config.RootCAs.AppendCertsFromPEM(ca)
	}
	if len(files) > 2 {
		pair, err := tls.LoadX509KeyPair(files[1], files[2])
		if err != nil {
			return err
		}
		c.Net.TLS.Config.Certificates = []tls.Certificate{pair}
	}
	p, err := sarama.NewSyncProducer([]string{addr}, c)
	if err != nil {
		return err
	}
	if _, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("hello")}); err != nil {
		return err
	}
	consumer, err := sarama.NewConsumer([]string{addr}, c)
	if err != nil {
		return err
	}
	read, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	select {
	case m := <-read.Messages():
		if string(m.Value) != "hello" {
			return fmt.Errorf("%q came back", m.Value)
		}
		return nil
	case <-time.After(time.Minute):
		return errors.New("nothing came back")
	}
}
