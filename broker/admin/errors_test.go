package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/tools/testenv"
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

func TestWrongAdvertisedAddressIsNamed(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	advertised := standins.HTTP(t)
	bootstrap, listen := standins.Misadvertised(t, advertised)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	c := connect(t, Options{Brokers: []string{bootstrap}, Timeout: time.Second})
	_, errProduce := c.Produce(t.Context(), ProduceOptions{Topic: "orders", Layout: `%v\n`}, strings.NewReader("one\n"))
	_, errDescribe := c.Partitions(t.Context(), "orders")
	for _, err := range []error{errProduce, errDescribe} {
		for _, want := range []string{"address " + bootstrap + " answers", "advertises " + advertised, "advertised.listeners"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
	}
}

// The broker at the advertised address is healthy, but it is not the one that the user has asked about.
func TestOverviewNoticesAnotherCluster(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	others, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("others"))
	if err != nil {
		t.Fatal(err)
	}
	defer others.Close()
	other := others.ListenAddrs()[0]
	bootstrap, listen := standins.Misadvertised(t, other)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	o, err := connect(t, Options{Brokers: []string{bootstrap}}).Overview(t.Context())
	if said := strings.Join(o.Remarks, " "); err != nil || !strings.Contains(said, "advertises "+other) || !strings.Contains(said, bootstrap) {
		t.Errorf("%v: %s", err, said)
	}
}

func TestOverviewBlamesNoBootstrapAddress(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	down := standins.HTTP(t)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.ListenFn(standins.SecondAt(t, down)))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	o, err := connect(t, Options{Brokers: cluster.ListenAddrs()}).Overview(t.Context())
	said := strings.Join(o.Remarks, " ")
	if err != nil || !strings.Contains(said, "did not respond at "+down) || strings.Contains(said, "advertised.listeners") {
		t.Errorf("%v: %s", err, said)
	}
}
