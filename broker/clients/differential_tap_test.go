//go:build clients

package clients

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
)

// tap forwards the clients' connections, and records the partition errors in Produce, Fetch and ListOffsets responses. Those show
// why a client retried, which most libraries do not tell the application. The zero value is ready to use.
type tap struct {
	mu     sync.Mutex
	errors map[string]map[string]bool // such as "Produce NOT_ENOUGH_REPLICAS", by client ID
	gaps   sequenceGaps
}

// of returns the errors that a client has been sent.
func (t *tap) of(client string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.errors[client]))
}

// listen forwards the connections at an address to a broker, until the listener is closed.
func (t *tap) listen(test *testing.T, address, broker string) net.Listener {
	ln, err := net.Listen("tcp", address)
	harness.Must(test, err)
	type requestID struct {
		client      net.Conn
		correlation [4]byte
	}
	var requests sync.Map
	tcpproxy.Start(test, tcpproxy.Options{
		Listener: ln, Dial: tcpproxy.To(broker),
		Requests: func(server, client net.Conn) {
			copyFrames(server, client, func(request []byte) { requests.Store(requestID{client, [4]byte(request[4:])}, request) })
		},
		Responses: func(client, server net.Conn) {
			copyFrames(client, server, func(response []byte) {
				if request, ok := requests.LoadAndDelete(requestID{client, [4]byte(response)}); ok {
					t.inspect(client, request.([]byte), response)
				}
			})
		},
	})
	return ln
}

// copyFrames passes each frame to see before it forwards it.
func copyFrames(dst io.Writer, src io.Reader, see func(frame []byte)) {
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(src, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(src, frame[4:]); err != nil {
			return
		}
		see(frame[4:])
		if _, err := dst.Write(frame); err != nil {
			return
		}
	}
}

func (t *tap) inspect(conn net.Conn, request, response []byte) {
	header := kbin.Reader{Src: request}
	key, version, _, client := kmsg.Key(header.Int16()), header.Int16(), header.Int32(), header.NullableString()
	if client == nil || (key != kmsg.Produce && key != kmsg.Fetch && key != kmsg.ListOffsets) {
		return
	}
	decoded, body := key.Response(), kbin.Reader{Src: response[4:]}
	decoded.SetVersion(version)
	if decoded.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	if err := decoded.ReadFrom(body.Src); err != nil {
		t.add(*client, fmt.Sprint(key.Name(), " cannot be decoded: ", err))
	}
	if produced, ok := decoded.(*kmsg.ProduceResponse); ok {
		if produced.IsFlexible() {
			kmsg.SkipTags(&header)
		}
		sent := kmsg.ProduceRequest{Version: version}
		if err := sent.ReadFrom(header.Src); err != nil {
			t.add(*client, fmt.Sprint("the Produce request cannot be decoded: ", err))
		}
		t.gaps.observe(conn, *client, &sent, produced)
	}
	for _, code := range partitionCodes(decoded) {
		if code != 0 {
			t.add(*client, key.Name()+" "+kerr.TypedErrorForCode(code).Message)
		}
	}
}

func (t *tap) add(client, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errors == nil {
		t.errors = map[string]map[string]bool{}
	}
	if t.errors[client] == nil {
		t.errors[client] = map[string]bool{}
	}
	t.errors[client][text] = true
}

func partitionCodes(response kmsg.Response) (codes []int16) {
	switch r := response.(type) {
	case *kmsg.ProduceResponse:
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.FetchResponse:
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.ListOffsetsResponse:
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	return codes
}
