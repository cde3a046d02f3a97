package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestUnreachableAdvice checks that once the bootstrap broker has responded, the advice concerns the other brokers.
func TestUnreachableAdvice(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	c, err := Connect(Options{Brokers: cluster.ListenAddrs()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	wantText := func(want string) {
		t.Helper()
		if err := c.explain("write", refused); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	wantText("is this its address?")
	if _, err := c.Topics(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	wantText("`streambus cluster` shows which brokers are down")
}

// TestClosedSocket checks that an error on the admin socket mentions neither a TCP address nor TLS.
func TestClosedSocket(t *testing.T) {
	t.Parallel()
	c := &Client{o: Options{Brokers: []string{DefaultBroker}, Via: "data/broker.sock",
		Dial: func(context.Context) (net.Conn, error) { return nil, io.EOF }}}
	text := c.explain("write", io.EOF).Error()
	if !strings.Contains(text, "data/broker.sock") || strings.Contains(text, DefaultBroker) || strings.Contains(text, "TLS") {
		t.Error(text)
	}
}
