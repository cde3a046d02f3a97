package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/wire"
)

// TestSlowResponseCompletes: a follower on a slow network would otherwise time out mid-response, fetch again, and never
// progress.
func TestSlowResponseCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		c := newConn(here, "broker-1")
		defer c.Close()
		go func() {
			defer there.Close()
			answer := wire.AppendResponseFrame(nil, 1, &wire.PeerResponse{Body: make([]byte, 9000)}, 0)
			for len(answer) > 0 {
				n, err := there.Write(answer[:min(len(answer), 1000)])
				if err != nil {
					t.Error(err)
					return
				}
				answer = answer[n:]
				time.Sleep(time.Second)
			}
			_, _ = there.Read(make([]byte, 1)) // until the client closes
		}()
		var answer wire.PeerResponse
		if err := c.Receive(2*time.Second, &answer, 0); err != nil || len(answer.Body) != 9000 {
			t.Errorf("%d bytes, %v", len(answer.Body), err)
		}
		if began := time.Now(); c.Receive(2*time.Second, &answer, 0) == nil || time.Since(began) != 2*time.Second {
			t.Errorf("timed out after %v", time.Since(began))
		}
	})
}

// TestSlowSendCompletes: a large snapshot must reach a joining broker over a slow network.
func TestSlowSendCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		c := newConn(here, "broker-1")
		defer c.Close()
		go func() {
			defer there.Close()
			for b := make([]byte, 256<<10); ; time.Sleep(time.Second) {
				if _, err := io.ReadFull(there, b); err != nil {
					return
				}
			}
		}()
		ctx, cancel := context.WithTimeout(t.Context(), writeTimeout)
		defer cancel()
		if err := c.Send(ctx, &wire.PeerRequest{Body: make([]byte, 4<<20-1000)}, 0); err != nil {
			t.Error(err)
		}
	})
}
