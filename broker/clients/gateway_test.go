//go:build clients

package clients

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// TestFirstBatchBehindGateway has a librdkafka that the brokers take for KafkaJS. They refuse its first batch below min ISR, and get
// the second when the ISR has recovered.
func TestFirstBatchBehindGateway(t *testing.T) {
	t.Parallel()
	g := &gateway{t: t, released: make(chan struct{})}
	release := sync.OnceFunc(func() { close(g.released) })
	defer release()
	d := startDeliveryRun(t, nil, rowLimit)
	for i, backend := range d.members.Clients() {
		d.advertised[i] = g.listen(backend)
	}
	d.restart(syscall.SIGTERM, 0, 0, 1, 2)
	d.awaitFullISR(d.ctx, d.adm)
	d.createTopic("t", "3")
	d.stop(2, syscall.SIGTERM)
	d.producers.send(burst{name: "new", topic: "t", partitions: 3, count: burstRecords})
	time.Sleep(5 * time.Second)
	d.start(2)
	d.awaitFullISR(d.ctx, d.adm)
	release()
	d.compare("t")
}

// gateway is a proxy that answers ApiVersions itself, and offers Produce only up to v7, the newest that an old librdkafka has. After
// a connection's first produce request, it forwards nothing in either direction until released is closed.
type gateway struct {
	t        *testing.T
	released chan struct{}
}

// listen returns the address at which the gateway serves a broker.
func (g *gateway) listen(backend string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Must(g.t, err)
	g.t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			go g.serve(client, backend)
		}
	}()
	return ln.Addr().String()
}

// serve forwards one request at a time, until either side fails.
func (g *gateway) serve(client net.Conn, backend string) {
	defer client.Close()
	server, err := net.Dial("tcp", backend)
	if err != nil {
		return
	}
	defer server.Close()
	for {
		request, err := nextFrame(client)
		if err != nil {
			return
		}
		var response []byte
		key := kmsg.Key(binary.BigEndian.Uint16(request[4:]))
		if key == kmsg.ApiVersions {
			response, err = limitedVersions(backend, request)
		} else {
			response, err = exchangeFrames(server, request)
		}
		if err != nil {
			return
		}
		if key == kmsg.Produce {
			<-g.released
		}
		if _, err := client.Write(response); err != nil {
			return
		}
	}
}

// limitedVersions answers an ApiVersions request with the help of a separate connection.
func limitedVersions(backend string, request []byte) ([]byte, error) {
	server, err := net.Dial("tcp", backend)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	frame, err := exchangeFrames(server, request)
	if err != nil {
		return nil, err
	}
	versions := kmsg.ApiVersionsResponse{Version: int16(binary.BigEndian.Uint16(request[6:]))}
	if err := versions.ReadFrom(frame[8:]); err != nil {
		return nil, err
	}
	for i, api := range versions.ApiKeys {
		if api.ApiKey == kmsg.Produce.Int16() {
			versions.ApiKeys[i].MaxVersion = 7
		}
	}
	frame = versions.AppendTo(frame[:8:8])
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame, nil
}

func exchangeFrames(server net.Conn, request []byte) ([]byte, error) {
	if _, err := server.Write(request); err != nil {
		return nil, err
	}
	return nextFrame(server)
}

// nextFrame reads a request or a response, including its size.
func nextFrame(from io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(from, frame[4:])
	return frame, err
}
