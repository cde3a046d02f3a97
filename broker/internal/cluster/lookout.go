package cluster

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
)

// lookout says of the others what is not as it should be.
type lookout struct {
	*presence
	waits atomic.Pointer[wait]
}

// wait is what a broker lacks as long as others are not here, and whether the log has said so.
type wait struct {
	why    string
	silent []int32 // the brokers that do not answer
	told   bool
}

// Waiting says for whom this broker waits, and what it cannot do until then; "": for nobody.
func (l *lookout) Waiting() string {
	if w := l.waits.Load(); w != nil && !l.accompanied() {
		return w.why
	}
	return ""
}

// Silent says that a broker does not answer while nobody controls the cluster, who would say whether it is there.
func (l *lookout) Silent(id int32) bool {
	w := l.waits.Load()
	return w != nil && slices.Contains(w.silent, id) && !l.accompanied()
}

// wait says for whom this broker waits, and the log once, if it takes long.
func (l *lookout) wait(since time.Time, why string, silent ...int32) {
	now := wait{why: why, silent: silent}
	if old := l.waits.Load(); old != nil && old.why == why {
		now.told = old.told
	}
	if why != "" && !now.told && time.Since(since) > 2*time.Second {
		now.told = true
		l.o.Logger.Warn("this broker waits for others", "why", why)
	}
	l.waits.Store(&now)
}

// accompanied says that this broker is registered, and that somebody controls the cluster.
func (l *lookout) accompanied() bool { return l.joined.Load() && l.Controller() != meta.NoBroker }

// explainWaits says for whom this broker waits: before it can serve, and whenever nobody controls the cluster later on.
func (l *lookout) explainWaits() {
	var since time.Time // zero: it does not wait
	for {
		select {
		case <-time.After(time.Second):
		case <-l.ctx.Done():
			return
		}
		if !l.accompanied() {
			if since.IsZero() {
				since = time.Now()
			}
			why, silent := l.lacks()
			l.wait(since, why, silent...)
		} else if !since.IsZero() {
			if l.waits.Load().told {
				l.o.Logger.Info("the cluster has a controller", "broker", l.Controller())
			}
			l.wait(since, "")
			since = time.Time{}
		}
	}
}

// lacks says who is missing, and what this broker cannot do until then.
func (l *lookout) lacks() (why string, silent []int32) {
	var addresses, names []string
	var ids []int32
	for _, b := range l.others() {
		addresses, names, ids = append(addresses, addressOf(b)), append(names, fmt.Sprintf("broker %d at %s", b.ID, addressOf(b))), append(ids, b.ID)
	}
	if len(addresses) == 0 {
		addresses, names = l.o.Servers, l.o.Servers
	}
	var missing []string
	all, errs := l.voices(l.ctx, addresses)
	for i, g := range all {
		if errs[i] == nil && g.Leader != "" && g.Leader == g.Address && g.Leader != l.self { // who does not lead may speak of a leader that is gone
			return fmt.Sprintf("the controller at %s does not reach this broker at %s, which reaches others: look at that name, at this broker's certificate, and at the network between them", g.Leader, l.self), nil
		}
	}
	for i, err := range errs {
		if err == nil {
			continue
		}
		if missing = append(missing, fmt.Sprintf("%s (%s)", names[i], because(err))); len(ids) > 0 {
			silent = append(silent, ids[i])
		}
	}
	if len(missing) == 0 {
		return "the brokers elect a controller", nil
	}
	slices.Sort(missing)
	why = "more than half of the brokers that vote must be here before any of them serves, so that none serves what is out of date"
	if l.joined.Load() {
		why = "nobody controls the cluster, for which more than half of the brokers that vote must be here: nothing about it can be changed, and no broker takes over from one that is gone"
	}
	return fmt.Sprintf("%s; no answer from %s: start them, or look at the network between them", why, strings.Join(missing, ", ")), silent
}

// because is why a broker has not answered, in the same words each time: without the port from which it was asked.
func because(err error) string {
	var network *net.OpError
	switch {
	case !errors.As(err, &network) || network.Err == nil:
		return err.Error()
	case network.Op == "remote error": // as crypto/tls has it
		return fmt.Sprintf("it refuses this broker's certificate, and its log says why: %v", network.Err)
	}
	return network.Err.Error()
}

// clockApart is how far clocks may be apart before somebody should know.
const clockApart = 5 * time.Second

// lookAround compares this broker's clock and history with the others', while it controls.
func (l *lookout) lookAround() {
	told := map[int32]bool{}
	for {
		select {
		case <-time.After(30 * time.Second):
		case <-l.ctx.Done():
			return
		}
		if !l.o.Store.Decides() {
			continue
		}
		same, err := l.checkOthers(l.ctx)
		if err == nil && same != nil {
			err = torn(same)
		}
		if err != nil {
			l.o.Logger.Error("the brokers do not belong together", "err", err)
		}
		for id, ahead := range l.compareClocks(told) {
			l.o.Logger.Warn("clocks are apart: records are stamped, found by time and deleted by the clock of whoever leads a partition; have both keep the time (NTP)", "broker", id, "ahead", ahead.Round(time.Second))
		}
	}
}

// compareClocks gives how far the clocks of others are ahead, where that is too far and told does not have the broker yet.
func (l *lookout) compareClocks(told map[int32]bool) map[int32]time.Duration {
	var addresses []string
	for _, b := range l.others() {
		addresses = append(addresses, addressOf(b))
	}
	all, errs := l.voices(l.ctx, addresses)
	found := map[int32]time.Duration{}
	for i, g := range all {
		if errs[i] != nil || told[g.Node] == (g.ClockSkew.Abs() > clockApart) {
			continue
		}
		if told[g.Node] = !told[g.Node]; told[g.Node] {
			found[g.Node] = g.ClockSkew
		}
	}
	return found
}
