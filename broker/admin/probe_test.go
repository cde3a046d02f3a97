package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestOverviewOnLostConnections drops the connection at the first request of each type, and expects retries.
func TestOverviewOnLostConnections(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	var mu sync.Mutex // requests may still arrive after Overview returns
	lost := map[int16]bool{}
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		mu.Lock()
		defer mu.Unlock()
		switch key := kmsg.Key(req.Key()); key {
		case kmsg.ApiVersions: // part of connection setup
			return nil, nil, false
		default:
			if lost[key.Int16()] {
				return nil, nil, false
			}
			lost[key.Int16()] = true
			return nil, errors.New("lost"), true
		}
	})
	o, err := connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute}).Overview(t.Context())
	if err != nil || o.Topics != 1 || len(o.Brokers) != 1 {
		t.Errorf("%+v, %v", o, err)
	}
	mu.Lock()
	defer mu.Unlock()
	if !lost[kmsg.DescribeCluster.Int16()] || !lost[kmsg.Metadata.Int16()] {
		t.Errorf("lost: %v", lost)
	}
}

// failing is a broker whose first requests fail with these errors.
type failing []error

func (f *failing) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if len(*f) == 0 {
		return req.ResponseKind(), nil
	}
	err := (*f)[0]
	*f = (*f)[1:]
	return nil, err
}

func TestRetrying(t *testing.T) {
	t.Parallel()
	refused := errors.New("wrong password")
	for name, c := range map[string]struct {
		broker failing
		want   error
	}{
		"lost connection":                {failing{io.EOF}, nil},
		"retry gets the same connection": {failing{io.EOF, net.ErrClosed}, nil},
		"all connections lost":           {failing{io.EOF, io.EOF, io.EOF, io.EOF}, io.EOF},
		"permanent error":                {failing{refused, refused}, refused},
	} {
		if _, err := (retrying{&c.broker}).Request(t.Context(), brokersRequest()); !errors.Is(err, c.want) || len(c.broker) > 0 {
			t.Errorf("%s: %v, want %v; %d requests too few", name, err, c.want, len(c.broker))
		}
	}
}

// TestOverviewAsksTheControllerLast checks the request order: a forwarded request blocks all later ones while the
// broker cannot reach the controller.
func TestOverviewAsksTheControllerLast(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	var mu sync.Mutex
	var asked []kmsg.Key
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		mu.Lock()
		defer mu.Unlock()
		key := kmsg.Key(req.Key())
		switch asked = append(asked, key); key {
		case kmsg.ApiVersions: // kfake has no quorum
			resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
			for _, key := range []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeCluster, kmsg.DescribeConfigs,
				kmsg.DescribeLogDirs, kmsg.ListPartitionReassignments, kmsg.DescribeQuorum} {
				resp.ApiKeys = append(resp.ApiKeys,
					kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: kmsg.RequestForKey(key.Int16()).MaxVersion()})
			}
			return resp, nil, true
		case kmsg.DescribeQuorum:
			return req.ResponseKind(), nil, true
		}
		return nil, nil, false
	})
	if _, err := connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute}).Overview(t.Context()); err != nil {
		t.Fatal(err)
	}
	cluster.Close() // no further requests
	mu.Lock()
	defer mu.Unlock()
	passed := slices.Index(asked, kmsg.DescribeQuorum)
	if passed < 0 {
		t.Fatalf("no DescribeQuorum among %v", asked)
	}
	for _, key := range asked[passed:] {
		if key != kmsg.ApiVersions && key != kmsg.DescribeQuorum && key != kmsg.ListPartitionReassignments {
			t.Errorf("%v was sent after a forwarded request: %v", key.Name(), asked)
		}
	}
}

// A broker that returns its metadata and then hangs has reported none of its problems, and must not pass for healthy.
func TestProbeOfABrokerThatHangsMidway(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	c := connect(t, Options{Brokers: cluster.ListenAddrs()})
	nodes, id, err := c.nodes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	cluster.ControlKey(kmsg.DescribeLogDirs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		expire()
		return nil, nil, true
	})
	if found, err := probeBrokers(ctx, c, id, nodes, nil); err != nil || !found.isSilent(nodes[0].ID) {
		t.Errorf("the probe found %+v, %v", found, err)
	}
}
