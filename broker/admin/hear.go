package admin

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A process that hangs takes connections and answers nothing, and franz-go asks any broker that it knows of. So who wants to know how a cluster does
// asks brokers by name, side by side, and goes on without those that are silent.

// answerTime is how long a broker may take once another one has answered.
const answerTime = 2 * time.Second

// asked is a broker that is asked again on a new connection if the one at hand is gone: the broker may have closed it while it was idle, and franz-go
// drops it with a request that was given up.
type asked struct{ broker kmsg.Requestor }

// franz-go tells of a lost connection before it lets go of it, so a request that follows at once may be given to the same one.
const (
	letGoTime  = 25 * time.Millisecond
	letGoTries = 3
)

func (b asked) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.broker.Request(ctx, req)
	if err == nil || ctx.Err() != nil {
		return resp, err
	}
	for try := 1; ; try++ {
		if resp, err = b.broker.Request(ctx, req); try == letGoTries || !kgo.IsRetryableBrokerErr(err) {
			return resp, err
		}
		if wait(ctx, letGoTime); ctx.Err() != nil {
			return nil, err
		}
	}
}

// first asks the brokers to begin with, and gives the first answer and who it is from. what is for errors. ask makes the request, one for each.
func first[R kmsg.Response](ctx context.Context, c *Client, what string, ask func() kmsg.Request) (r R, from kmsg.Requestor, err error) {
	r, from, err = answer(ctx, c.kgo.SeedBrokers(), ask, func(R) bool { return true })
	return r, from, c.explain(what, err)
}

// whoIsThere asks for the brokers, and for no topics.
func whoIsThere() kmsg.Request {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	return req
}

// informed is for when a broker has answered that knows of no controller: it is cut off, or its disk hangs, and what it says of the others may be old. It
// gives the answer of another one that knows the controller. A nil by: there is none.
func informed(ctx context.Context, c *Client, ask func() kmsg.Request) (said *kmsg.DescribeClusterResponse, by kmsg.Requestor) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if _, err := c.kgo.Request(ctx, whoIsThere()); err != nil { // by this franz-go learns of them
		return nil, nil
	}
	said, by, _ = answer(ctx, c.kgo.DiscoveredBrokers(), ask, func(r *kmsg.DescribeClusterResponse) bool { return r.ErrorCode == 0 && r.ControllerID >= 0 })
	return said, by
}

// answer asks brokers side by side, and gives the first answer that will do, and who it is from. A nil from: there is none, and err is what failed first.
func answer[R kmsg.Response](ctx context.Context, of []*kgo.Broker, ask func() kmsg.Request, will func(R) bool) (r R, from kmsg.Requestor, err error) {
	type reply struct {
		from kmsg.Requestor
		said kmsg.Response
		err  error
	}
	replies := make(chan reply, len(of))
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, one := range of {
		asking.Go(func() {
			b := asked{one}
			said, err := b.Request(ctx, ask())
			replies <- reply{b, said, err}
		})
	}
	for range of {
		a := <-replies
		if a.err != nil {
			err = cmp.Or(err, a.err)
		} else if said := a.said.(R); will(said) {
			return said, a.from, nil
		}
	}
	return r, nil, err
}

// heard is what the brokers that are here say of themselves.
type heard struct {
	silent []Node // they do not answer
	full   named  // their disks are
}

// hear asks each broker that is here what it knows of the topics, and how its disk does. Where a leader cannot open its copy, the others
// do not know why nobody leads, or, in an older cluster, that nobody does: all has no leader there afterwards, and an offline replica, as that broker says.
func hear(ctx context.Context, c *Client, nodes []Node, all []kmsg.MetadataResponseTopic) (h heard, err error) {
	here := slices.DeleteFunc(slices.Clone(nodes), func(b Node) bool { return b.State != "here" })
	if len(here) == 0 {
		return h, nil
	}
	var addresses []string
	for _, b := range here {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	each, err := kgo.NewClient(append(slices.Clone(c.opts), kgo.SeedBrokers(addresses...))...)
	if err != nil {
		return h, c.explain("ask each broker", err)
	}
	defer each.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	said, full := make([]kmsg.Response, len(here)), make([]bool, len(here))
	var asking sync.WaitGroup
	for i, b := range each.SeedBrokers() {
		asking.Go(func() {
			said[i], _ = b.Request(ctx, kmsg.NewPtrMetadataRequest()) // nil: it is silent
			full[i] = said[i] != nil && isFull(ctx, b)
		})
	}
	asking.Wait()
	shut := map[place]int32{}
	for i, b := range here {
		m, ok := said[i].(*kmsg.MetadataResponse)
		if !ok {
			h.silent = append(h.silent, b)
			continue
		}
		if full[i] {
			h.full = append(h.full, fmt.Sprint(b.ID))
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.Leader < 0 && slices.Contains(p.OfflineReplicas, b.ID) {
					shut[place{deref(t.Topic, ""), p.Partition}] = b.ID
				}
			}
		}
	}
	for _, t := range all {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			b, ok := shut[place{deref(t.Topic, ""), p.Partition}]
			if !ok || p.Leader >= 0 && p.Leader != b {
				continue
			}
			if p.Leader = -1; !slices.Contains(p.OfflineReplicas, b) {
				p.OfflineReplicas = append(p.OfflineReplicas, b)
			}
		}
	}
	return h, nil
}

// isFull says whether there is no room on the disk of a broker, as far as it says.
func isFull(ctx context.Context, b *kgo.Broker) bool {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // none: the disk alone
	resp, err := req.RequestWith(ctx, b)
	return err == nil && slices.ContainsFunc(resp.Dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return d.UsableBytes == 0 })
}
