package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/sleep"
)

// A reassignment is throttled with Kafka's settings, which it shares with the operator and with other commands:
//
//   - The replicas being added are appended to their topic's list of throttled replicas, and subtracted afterwards, so
//     other entries survive.
//   - The rate is set on the brokers that receive replicas, so a cluster-wide rate is never touched. A broker's own rate
//     is saved and restored.
//   - A command sets the leader rate to the follower rate plus one. That marks the pair as temporary: a concurrent
//     command does not take it for the operator's and restore it. The lowest temporary rate applies.
//   - Kafka has no conditional update, so a waiting command reapplies what another one removed when it ended.
const (
	throttledReplicas = "follower.replication.throttled.replicas"
	followerRate      = "follower.replication.throttled.rate"
	leaderRate        = "leader.replication.throttled.rate"
)

// restoreGrace is how long a command waits for a concurrent one to restore a rate that only that one has saved.
const restoreGrace = 2 * time.Second

// rates are a broker's own throttle rates, by setting. One that is not set is absent.
type rates map[string]string

func temporaryRates(rate int64) rates {
	rate = min(rate, math.MaxInt64-1)
	return rates{followerRate: strconv.FormatInt(rate, 10), leaderRate: strconv.FormatInt(rate+1, 10)}
}

// temporary returns the rate if a command has set it.
func (r rates) temporary() (rate int64, ok bool) {
	rate, err := strconv.ParseInt(r[followerRate], 10, 64)
	return rate, err == nil && maps.Equal(r, temporaryRates(rate))
}

// throttle is one command's share of the throttle settings.
type throttle struct {
	c      *Client
	rate   int64
	notify func(string)

	entries map[string][]string // PARTITION:BROKER of the replicas being added, by topic
	brokers []int32             // that receive them

	added    map[string][]string // the entries that this command has to remove
	replaced map[string][]string // lists that had to give way to "*"
	saved    map[int32]rates     // absent: another command has set the broker's rate
	noticed  map[string]bool
}

// newThrottle prepares to throttle the replicas that moves add. The resumed ones are those of an earlier command.
func (c *Client) newThrottle(ctx context.Context, p *plan, planned, resumed []move) (*throttle, error) {
	t := &throttle{
		c: c, rate: p.how.Throttle, notify: p.how.Held, entries: map[string][]string{},
		added: map[string][]string{}, replaced: map[string][]string{}, saved: map[int32]rates{}, noticed: map[string]bool{},
	}
	add := func(moves []move) {
		for _, m := range moves {
			for _, b := range m.receivers {
				t.entries[m.Topic] = append(t.entries[m.Topic], fmt.Sprintf("%d:%d", m.Partition, b))
				if !slices.Contains(t.brokers, b) && !p.broker(b).Down {
					t.brokers = append(t.brokers, b)
				}
			}
		}
	}
	add(resumed)
	inherited := false
	for _, b := range t.brokers { // a command that was killed has left its entries and its rate behind
		now, _, err := t.ratesOf(ctx, b)
		if err != nil {
			return nil, err
		}
		if _, left := now.temporary(); left {
			inherited = true
		}
	}
	add(planned)
	if inherited {
		t.added = maps.Clone(t.entries)
	}
	return t, nil
}

// apply puts the throttle into effect, as far as it is not.
func (t *throttle) apply(ctx context.Context) error {
	for _, b := range t.brokers {
		if err := t.applyRate(ctx, b); err != nil {
			return err
		}
	}
	lists, err := t.lists(ctx, t.entries)
	if err != nil {
		return err
	}
	var changes []topicChange
	for topic, list := range lists {
		missing := except(t.entries[topic], list)
		switch {
		case len(missing) == 0 || slices.Contains(list, "*"):
		case len(strings.Join(slices.Concat(list, missing), ",")) > math.MaxInt16:
			t.notice("Topic %s has more moving replicas than %s can list; all its out-of-sync replicas are throttled meanwhile.",
				topic, throttledReplicas)
			t.replaced[topic] = list
			changes = append(changes, topicChange{topic, throttledReplicas, kmsg.IncrementalAlterConfigOpSet, "*"})
		default:
			t.added[topic] = slices.Concat(except(t.added[topic], missing), missing)
			changes = append(changes, topicChange{topic, throttledReplicas, kmsg.IncrementalAlterConfigOpAppend,
				strings.Join(missing, ",")})
		}
	}
	return t.c.alterTopics(ctx, changes)
}

func (t *throttle) applyRate(ctx context.Context, broker int32) error {
	now, hidden, err := t.ratesOf(ctx, broker)
	if err != nil {
		return err
	}
	saved, holds := t.saved[broker]
	switch other, temporary := now.temporary(); {
	case hidden && !holds:
		t.notice("Broker %d does not disclose its throttle rate, so it could not be restored; that rate applies instead of --throttle.", broker)
		return nil
	case hidden, temporary && other == t.rate:
		return nil
	case temporary && other < t.rate:
		t.notice("Broker %d keeps the lower throttle of another reassignment, %d bytes/s.", broker, other)
		return nil
	case temporary:
	case !holds:
		t.saved[broker] = now
		if len(now) > 0 {
			t.notice("Broker %d has its own throttle (%s), which is restored afterwards.", broker, now)
		}
	case len(now) > 0 && !maps.Equal(now, saved):
		t.notice("The throttle of broker %d was changed to %s, and stays so.", broker, now)
		return nil
	}
	_, err = t.c.AlterSettings(ctx, brokerResource(broker), temporaryRates(t.rate), nil, false)
	return err
}

// release undoes apply, as far as it can.
func (t *throttle) release(ctx context.Context) error {
	var errs []error
	for broker, saved := range t.saved {
		errs = append(errs, t.restoreRate(ctx, broker, saved))
	}
	errs = append(errs, t.restoreLists(ctx))
	if running, err := t.c.reassignments(ctx, t.c.kgo); err == nil && len(running) == 0 {
		deadline := time.Now().Add(restoreGrace)
		for _, broker := range t.brokers {
			if _, holds := t.saved[broker]; !holds {
				errs = append(errs, t.removeOrphan(ctx, broker, deadline))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the throttle was not removed completely; check %s of the topics and %s of brokers %v with `streambus config get`: %w",
			throttledReplicas, followerRate, t.brokers, err)
	}
	return nil
}

// restoreRate puts a broker's own rates back, except one that the operator has changed meanwhile.
func (t *throttle) restoreRate(ctx context.Context, broker int32, saved rates) error {
	now, _, _ := t.ratesOf(ctx, broker) // a broker that is down cannot tell, but its settings can still be changed
	_, temporary := now.temporary()
	set, unset := rates{}, []string(nil)
	for key, ours := range temporaryRates(t.rate) {
		switch {
		case !temporary && !slices.Contains([]string{"", ours, saved[key]}, now[key]):
		case saved[key] == "":
			unset = append(unset, key)
		default:
			set[key] = saved[key]
		}
	}
	if len(set)+len(unset) == 0 {
		return nil
	}
	_, err := t.c.AlterSettings(ctx, brokerResource(broker), set, unset, false)
	return err
}

// removeOrphan removes a temporary rate that no other command has removed by the deadline: its owner was killed.
func (t *throttle) removeOrphan(ctx context.Context, broker int32, deadline time.Time) error {
	for {
		now, _, err := t.ratesOf(ctx, broker)
		if _, temporary := now.temporary(); !temporary {
			return err
		}
		if time.Now().After(deadline) {
			_, err := t.c.AlterSettings(ctx, brokerResource(broker), nil, []string{followerRate, leaderRate}, false)
			return err
		}
		_ = sleep.For(ctx, pollInterval)
	}
}

func (t *throttle) restoreLists(ctx context.Context) error {
	var changes []topicChange
	touched := maps.Clone(t.added)
	for topic, list := range t.replaced {
		touched[topic] = t.added[topic]
		changes = append(changes, topicChange{topic, throttledReplicas, kmsg.IncrementalAlterConfigOpSet,
			strings.Join(except(list, t.added[topic]), ",")})
	}
	for topic, entries := range t.added {
		if _, done := t.replaced[topic]; !done {
			changes = append(changes, topicChange{topic, throttledReplicas, kmsg.IncrementalAlterConfigOpSubtract,
				strings.Join(entries, ",")})
		}
	}
	failed := t.c.alterTopics(ctx, changes)
	lists, err := t.lists(ctx, touched)
	changes = nil
	for topic, list := range lists {
		if len(except(list, touched[topic])) == 0 { // Kafka may still describe the entries just subtracted
			changes = append(changes, topicChange{topic, throttledReplicas, kmsg.IncrementalAlterConfigOpDelete, ""})
		}
	}
	return errors.Join(failed, err, t.c.alterTopics(ctx, changes))
}

// ratesOf reads a broker's own rates. Some versions of Kafka report them as set but hidden.
func (t *throttle) ratesOf(ctx context.Context, broker int32) (own rates, hidden bool, err error) {
	all, err := t.c.Settings(ctx, brokerResource(broker), false)
	own = rates{}
	for _, s := range all {
		if (s.Key == followerRate || s.Key == leaderRate) && s.Source == kmsg.ConfigSourceDynamicBrokerConfig.String() {
			own[s.Key], hidden = s.Value, hidden || s.Hidden
		}
	}
	return own, hidden, err
}

// lists reads the throttled replicas of those topics that still exist.
func (t *throttle) lists(ctx context.Context, topics map[string][]string) (map[string][]string, error) {
	all, err := t.c.topicValues(ctx, t.c.kgo, slices.Collect(maps.Keys(topics)), throttledReplicas)
	lists := map[string][]string{}
	for topic, values := range all {
		lists[topic] = listItems(values[throttledReplicas])
	}
	return lists, err
}

// notice tells the operator something, once.
func (t *throttle) notice(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); t.notify != nil && !t.noticed[text] {
		t.noticed[text] = true
		t.notify(text)
	}
}

func (r rates) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(r)) {
		pairs = append(pairs, key+"="+r[key])
	}
	return strings.Join(pairs, " ")
}

func listItems(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// except returns the items of all that are not in some.
func except[T comparable](all, some []T) []T {
	skip := make(map[T]bool, len(some))
	for _, s := range some {
		skip[s] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(s T) bool { return skip[s] })
}
