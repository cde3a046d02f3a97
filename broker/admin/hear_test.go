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

// TestOverviewOnLostConnections: a connection may be gone at any question, as after one that was given up, and the next one does.
func TestOverviewOnLostConnections(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	var mu sync.Mutex // the cluster may be asked for more when the answer is there
	lost := map[int16]bool{}
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		mu.Lock()
		defer mu.Unlock()
		switch key := kmsg.Key(req.Key()); key {
		case kmsg.ApiVersions: // it belongs to the connection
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

// failing is a broker whose first requests end with these errors.
type failing []error

func (f *failing) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if len(*f) == 0 {
		return req.ResponseKind(), nil
	}
	err := (*f)[0]
	*f = (*f)[1:]
	return nil, err
}

func TestWhoIsAskedAgain(t *testing.T) {
	t.Parallel()
	refused := errors.New("wrong password")
	for name, c := range map[string]struct {
		broker failing
		want   error
	}{
		"a connection is gone":            {failing{io.EOF}, nil},
		"the next request is given to it": {failing{io.EOF, net.ErrClosed}, nil},
		"all connections go":              {failing{io.EOF, io.EOF, io.EOF, io.EOF}, io.EOF},
		"it will not":                     {failing{refused, refused}, refused},
	} {
		if _, err := (asked{&c.broker}).Request(t.Context(), whoIsThere()); !errors.Is(err, c.want) || len(c.broker) > 0 {
			t.Errorf("%s: %v, want %v; %d requests too few", name, err, c.want, len(c.broker))
		}
	}
}

// TestOverviewAsksTheControllerLast: a broker that does not reach the controller answers nothing that is asked after what it passes on.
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
			for _, key := range []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeCluster, kmsg.DescribeConfigs, kmsg.DescribeLogDirs, kmsg.ListPartitionReassignments, kmsg.DescribeQuorum} {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: kmsg.RequestForKey(key.Int16()).MaxVersion()})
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
	cluster.Close() // it asks no more
	mu.Lock()
	defer mu.Unlock()
	passed := slices.Index(asked, kmsg.DescribeQuorum)
	if passed < 0 {
		t.Fatalf("it asked for %v", asked)
	}
	for _, key := range asked[passed:] {
		if key != kmsg.ApiVersions && key != kmsg.DescribeQuorum && key != kmsg.ListPartitionReassignments {
			t.Errorf("%v is asked after what is the controller's to answer: %v", key.Name(), asked)
		}
	}
}
