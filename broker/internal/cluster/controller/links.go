package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// cutLinks holds each broker's latest report of the peers that it cannot reach.
type cutLinks struct {
	mu      sync.Mutex
	reports map[int32]linkReport
}

type linkReport struct {
	unreachable []int32
	at          time.Time
}

// update records a report, and returns all links that are currently reported.
func (l *cutLinks) update(from int32, unreachable []int32, now time.Time) (links []decisions.Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reports == nil {
		l.reports = map[int32]linkReport{}
	}
	l.reports[from] = linkReport{unreachable, now}
	for id, r := range l.reports {
		if len(r.unreachable) == 0 || now.Sub(r.at) > decisions.ReportLifetime {
			delete(l.reports, id)
			continue
		}
		for _, to := range r.unreachable {
			links = append(links, decisions.Link{From: id, To: to})
		}
	}
	return links
}

// any reports whether a link is cut. Leadership must not return to the preferred replicas meanwhile.
func (l *cutLinks) any(now time.Time) bool { return len(l.update(meta.NoBroker, nil, now)) > 0 }

// bypassCutLinks takes a broker's report, and moves leadership away from the links whose ends both respond to the
// controller. A broker that has failed altogether is fenced instead.
func (c *Controller) bypassCutLinks(ctx context.Context, from int32, unreachable []int32) {
	links := slices.DeleteFunc(c.links.update(from, unreachable, time.Now()), func(l decisions.Link) bool {
		return max(c.sessions.silence(l.From), c.sessions.silence(l.To)) > c.o.Session/2
	})
	if len(links) > 0 && len(unreachable) > 0 {
		reason := fmt.Sprintf("broker %d cannot reach brokers %v", from, unreachable)
		c.failOver(ctx, reason, func(r decisions.Policy, i *meta.Image) []meta.Change { return r.Bypass(i, links) })
	}
}
