package admin

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// findings are what should not stay so in a cluster.
type findings struct {
	dead   named // partitions without a leader
	shut   named // the same, and the broker that has them is here and cannot open them
	lost   named // the same, and the disks that had all of them are gone
	stuck  named // partitions whose leader is away, while nobody chooses another
	few    named // partitions of which fewer copies are in sync than acks=all needs
	single named // topics of one copy

	internal map[string]named // as few, by internal topic
	laggards []laggard

	heard
	away []string // brokers
	idle named    // brokers without partitions
}

const minISR = "min.insync.replicas"

// internalOutages says what fails while a partition of an internal topic is below its min ISR.
var internalOutages = map[string]string{
	"__consumer_offsets":  "the consumer groups stored there cannot commit offsets or rebalance",
	"__transaction_state": "the transactional producers stored there cannot begin or commit transactions",
}

// look goes through the partitions and the brokers of a cluster. settings are those of the under-replicated topics.
func look(o *Overview, all []kmsg.MetadataResponseTopic, running map[place]reassignment, settings map[string]map[string]string) findings {
	f := findings{internal: map[string]named{}}
	here, copies := map[int32]bool{}, 0
	for _, b := range o.Brokers {
		here[b.ID] = b.State == "here"
		copies += b.Copies
	}
	for _, b := range o.Brokers {
		switch id := fmt.Sprint(b.ID); {
		case b.State == "away":
			f.away = append(f.away, id)
		case b.Copies == 0 && copies >= len(o.Brokers):
			f.idle = append(f.idle, id)
		}
	}
	for _, t := range all {
		topic, alone := deref(t.Topic, ""), false
		least, _ := strconv.Atoi(settings[topic][minISR]) // 0 if unknown
		throttled := listItems(settings[topic][throttledReplicas])
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", topic, p.Partition)
			shut := slices.IndexFunc(p.OfflineReplicas, func(b int32) bool { return here[b] })
			switch {
			case p.Leader < 0 && shut >= 0:
				f.shut = append(f.shut, fmt.Sprintf("%s (broker %d)", name, p.OfflineReplicas[shut]))
				continue
			case p.Leader < 0 && !slices.ContainsFunc(p.Replicas, func(b int32) bool { return !here[b] }):
				f.lost = append(f.lost, name)
				continue
			case p.Leader < 0:
				f.dead = append(f.dead, name)
				continue
			case !here[p.Leader]:
				f.stuck = append(f.stuck, name)
				continue
			}
			at := place{topic, p.Partition}
			adding := running[at].adding
			for _, b := range p.Replicas {
				if !slices.Contains(p.ISR, b) && !slices.Contains(adding, b) {
					f.laggards = append(f.laggards, laggard{
						place: at, broker: b, leader: p.Leader, offline: slices.Contains(p.OfflineReplicas, b),
						throttled: slices.Contains(throttled, "*") || slices.Contains(throttled, fmt.Sprintf("%d:%d", p.Partition, b)),
					})
				}
			}
			if below := len(p.ISR) < min(least, len(p.Replicas)-len(adding)); below && internalOutages[topic] != "" {
				f.internal[topic] = append(f.internal[topic], name)
			} else if below {
				f.few = append(f.few, name)
			}
			alone = alone || len(p.Replicas) == 1
		}
		if alone && len(o.Brokers) > 1 {
			f.single = append(f.single, topic)
		}
	}
	return f
}

// remarks says it in words, the worst first, and what to do.
func (f findings) remarks(o *Overview) []string {
	out := []string{}
	say := func(when bool, format string, args ...any) {
		if when {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	lagging := f.lagRemarks()
	if !o.controlled() {
		say(true, "Nobody controls the cluster, for which more than half of the brokers that vote must be here and reach each other: nothing about it can be changed, and no broker takes over from one that is gone.")
		say(len(f.away) > 0, "Start broker %s again, or look at the network between them. If the disks of most that vote are gone for good, `streambus log repair --new-quorum` lets one that is left decide alone.", strings.Join(f.away, " and broker "))
		waits := slices.Concat(f.stuck, f.lost) // nobody knows whether the latter are
		say(len(waits) > 0, "%s cannot be read or written until then: no broker that is here leads.", waits.of("partition"))
		f.away, f.lost = nil, nil
	}
	for _, b := range f.silent {
		say(true, "Broker %d does not answer at %s within %v, though it counts as here: look at its process, its log and its disk, or at the network between it and this machine.", b.ID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), answerTime)
	}
	say(len(f.full) > 0, "%s full: what needs room there is refused, or waits. Free some, give it more, or shorten the retention of topics.", f.full.disks())
	say(len(f.shut) > 0, "%s cannot be read or written: the broker named has the copy that counts, and its files are missing or damaged. The log of that broker says which, and what to do.", f.shut.of("partition"))
	say(len(f.dead) > 0, "%s cannot be read or written: none of the brokers that have all of it is here. Start them again.", f.dead.of("partition"))
	say(len(f.lost) > 0, "%s cannot be read or written: the disk that had all of it is gone. `streambus cluster elect --unclean TOPIC` goes on with what the other copies have, or with nothing.", f.lost.of("partition"))
	say(len(f.few) > 0, "%s cannot be written with acks=all: fewer copies are in sync than min.insync.replicas asks for.", f.few.of("partition"))
	for _, topic := range slices.Sorted(maps.Keys(f.internal)) {
		say(true, "%s below min ISR: %s. Bring the missing replicas back, or accept less durability with `streambus config set --topic %s %s=1`.",
			upperFirst(f.internal[topic].are("internal partition")), internalOutages[topic], topic, minISR)
	}
	say(len(f.away) == 1, "Broker %s is away. Start it again, or read its log if it runs; if it is gone for good, `streambus cluster drain %[1]s` and then `streambus cluster unregister %[1]s` do without it.", strings.Join(f.away, ""))
	say(len(f.away) > 1, "Brokers %s are away. Start them again, or read their logs if they run; for one that is gone for good there are `streambus cluster drain ID` and `streambus cluster unregister ID`.", strings.Join(f.away, ", "))
	out = append(append(out, quorumRemarks(o.Brokers)...), lagging...)
	say(len(f.idle) > 0, "%s no partitions. `streambus cluster balance` gives each broker its share.", f.idle.have("broker"))
	say(len(f.single) > 0, "%s one copy only, which is gone with its broker. `streambus topic alter TOPIC --replication-factor %d` gives more.", f.single.have("topic"), min(3, len(o.Brokers)))
	votes := 0
	for _, b := range o.Brokers {
		if b.Votes {
			votes++
		}
	}
	say(votes == 1 && len(o.Brokers) == 2, "One of two brokers votes, and the cluster cannot change anything while that one is away. With a third broker any one may be away.")
	return out
}

// named are things of which the first few are named.
type named []string

func (n named) list(kind string) (text string, many bool) {
	const shown = 5
	switch {
	case len(n) == 1:
		return fmt.Sprintf("%s %s", kind, n[0]), false
	case len(n) <= shown:
		return fmt.Sprintf("%ss %s", kind, strings.Join(n, ", ")), true
	}
	return fmt.Sprintf("%d %ss (%s, …)", len(n), kind, strings.Join(n[:shown], ", ")), true
}

func (n named) of(kind string) string {
	text, _ := n.list(kind)
	return upperFirst(text)
}

func (n named) have(kind string) string {
	text, many := n.list(kind)
	text = upperFirst(text)
	if many {
		return text + " have"
	}
	return text + " has"
}

func (n named) are(kind string) string {
	text, many := n.list(kind)
	if many {
		return text + " are"
	}
	return text + " is"
}

func (n named) disks() string {
	text, many := n.list("broker")
	if many {
		return "The disks of " + text + " are"
	}
	return "The disk of " + text + " is"
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
