package admin

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// findings are the problems that Overview has found in a cluster.
type findings struct {
	brokersDown  nameList // no leader, and a replica's broker is down
	unopenable   nameList // no leader, because a live broker cannot open its replica
	disksLost    nameList // no leader, because all in-sync replicas have lost their disks
	leaderFenced nameList // the leader is fenced, and no controller elects another
	belowMinISR  nameList // the ISR is smaller than min.insync.replicas

	internal map[string]nameList // like belowMinISR, by internal topic
	laggards []laggard

	probeResult
	weaknesses weaknesses

	fenced []string // IDs of fenced brokers
	empty  nameList // brokers without replicas
}

const minISR = "min.insync.replicas"

// internalOutages says what fails while a partition of an internal topic is below its min ISR.
var internalOutages = map[string]string{
	"__consumer_offsets":  "the consumer groups stored there cannot commit offsets or rebalance",
	"__transaction_state": "the transactional producers stored there cannot begin or commit transactions",
}

// diagnose examines a cluster's partitions and brokers. settings cover at least the under-replicated topics.
func diagnose(o *Overview, all []kmsg.MetadataResponseTopic, running map[partitionKey]reassignment,
	settings map[string]map[string]string) findings {
	f := findings{internal: map[string]nameList{}}
	live, replicas := map[int32]bool{}, 0
	for _, b := range o.Brokers {
		live[b.ID] = b.State == "here"
		replicas += b.Copies
	}
	for _, b := range o.Brokers {
		switch id := fmt.Sprint(b.ID); {
		case b.State == "away":
			f.fenced = append(f.fenced, id)
		case b.Copies == 0 && !b.Cordoned && !slices.Contains(o.Placements.Emptied, b.ID) && replicas >= len(o.Brokers):
			f.empty = append(f.empty, id)
		}
	}
	for _, t := range all {
		topic := deref(t.Topic, "")
		least, _ := strconv.Atoi(settings[topic][minISR]) // 0 if unknown
		throttled := listItems(settings[topic][throttledReplicas])
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", topic, p.Partition)
			offline := slices.IndexFunc(p.OfflineReplicas, func(b int32) bool { return live[b] })
			switch {
			case p.Leader < 0 && offline >= 0:
				f.unopenable = append(f.unopenable, fmt.Sprintf("%s (broker %d)", name, p.OfflineReplicas[offline]))
				continue
			case p.Leader < 0 && !slices.ContainsFunc(p.Replicas, func(b int32) bool { return !live[b] }):
				f.disksLost = append(f.disksLost, name)
				continue
			case p.Leader < 0:
				f.brokersDown = append(f.brokersDown, name)
				continue
			case !live[p.Leader]:
				f.leaderFenced = append(f.leaderFenced, name)
				continue
			}
			at := partitionKey{topic, p.Partition}
			adding := running[at].adding
			for _, b := range p.Replicas {
				if !slices.Contains(p.ISR, b) && !slices.Contains(adding, b) {
					f.laggards = append(f.laggards, laggard{
						partitionKey: at, broker: b, leader: p.Leader, offline: slices.Contains(p.OfflineReplicas, b),
						throttled: slices.Contains(throttled, "*") || slices.Contains(throttled, fmt.Sprintf("%d:%d", p.Partition, b)),
					})
				}
			}
			if below := len(p.ISR) < min(least, len(p.Replicas)-len(adding)); below && internalOutages[topic] != "" {
				f.internal[topic] = append(f.internal[topic], name)
			} else if below {
				f.belowMinISR = append(f.belowMinISR, name)
			}
		}
	}
	return f
}

// warnings describes the findings with advice, most severe first.
func (f findings) warnings(o *Overview) []string {
	out := []string{}
	warn := func(when bool, format string, args ...any) {
		if when {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	lagging := f.lagWarnings()
	if !o.controlled() {
		warn(true, "The cluster has no active controller: a majority of the quorum voters must be up and connected. Until then the metadata cannot change, and partitions cannot fail over.")
		warn(len(f.fenced) > 0, "Restart broker %s, or check the network between the brokers. If a majority of the voters have permanently lost their disks, `streambus log repair --new-quorum` makes a surviving broker the only voter.",
			strings.Join(f.fenced, " and broker "))
		waits := slices.Concat(f.leaderFenced, f.disksLost) // without a controller, it is unknown whether these are lost
		warn(len(waits) > 0, "%s cannot be read or written until then: no live broker is the leader.", waits.of("partition"))
		f.fenced, f.disksLost = nil, nil
	}
	for _, b := range f.silent {
		warn(true, "Broker %d did not respond at %s within %v, although it is not fenced. Check its process, log and disk, and the network between it and this host.",
			b.ID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), probeTimeout)
	}
	out = append(out, f.problems.warnings(func(_ int32, p problem.Problem) bool { return p.Rejects != "" })...)
	warn(len(f.full) > 0, "%s full, so writes there are rejected or delayed. Free or add disk space, or shorten the topics' retention.", f.full.disks())
	warn(len(f.unopenable) > 0, "%s cannot be read or written: the in-sync replica on that broker has missing or corrupt files, or the broker is out of file descriptors. Its log says which, and what to do.",
		f.unopenable.of("partition"))
	warn(len(f.brokersDown) > 0, "%s cannot be read or written: no in-sync replica is online. Restart their brokers.",
		f.brokersDown.of("partition"))
	warn(len(f.disksLost) > 0, "%s cannot be read or written: the disk of the last in-sync replica is lost. `streambus cluster elect --unclean TOPIC` continues with whatever the other replicas have, which may be nothing.",
		f.disksLost.of("partition"))
	warn(len(f.belowMinISR) > 0, "%s cannot be written with acks=all: the ISR is smaller than min.insync.replicas.",
		f.belowMinISR.of("partition"))
	for _, topic := range slices.Sorted(maps.Keys(f.internal)) {
		warn(true, "%s below min ISR: %s. Bring the missing replicas back, or accept less durability with `streambus config set --topic %s %s=1`.",
			upperFirst(f.internal[topic].are("internal partition")), internalOutages[topic], topic, minISR)
	}
	for _, b := range o.Brokers { // as after the autopilot has replaced its replicas
		if id := fmt.Sprint(b.ID); b.Copies == 0 && slices.Contains(f.fenced, id) {
			warn(true, "Broker %s is down, and has no replicas. Restart it. If it is permanently lost, "+
				"start a replacement with its configuration and an empty data directory, or run `streambus cluster unregister %[1]s`.", id)
			f.fenced = slices.DeleteFunc(slices.Clone(f.fenced), func(other string) bool { return other == id })
		}
	}
	warn(len(f.fenced) == 1, "Broker %s is down. Restart it, or check its log if it is running. If it is permanently lost, start a replacement with its configuration and an empty data directory; or add another broker, and run `streambus cluster drain %[1]s` and then `streambus cluster unregister %[1]s`.",
		strings.Join(f.fenced, ""))
	warn(len(f.fenced) > 1, "Brokers %s are down. Restart them, or check their logs if they are running. For each that is permanently lost, start a replacement with its configuration and an empty data directory; or add other brokers, and run `streambus cluster drain ID...` and then `streambus cluster unregister ID...`.",
		strings.Join(f.fenced, ", "))
	warn(o.Autopilot.State == "blocked", "%s", o.Autopilot.sentence())
	out = append(append(out, quorumWarnings(o.Brokers)...), lagging...)
	out = append(out, f.problems.warnings(func(_ int32, p problem.Problem) bool { return p.Rejects == "" && !p.Notice })...)
	warn(len(f.empty) > 0, "%s no partitions. `streambus cluster balance` gives each broker its share.", f.empty.have("broker"))
	if len(f.problems.warnings(func(_ int32, p problem.Problem) bool { return p.Code == problem.Restoring })) > 0 {
		f.weaknesses = weaknesses{} // the controller is adding the replicas
	}
	out = append(out, f.weaknesses.warnings(o.Brokers, f.full)...)
	votes := 0
	for _, b := range o.Brokers {
		if b.Votes {
			votes++
		}
	}
	warn(votes == 1 && len(o.Brokers) == 2,
		"Only one of the two brokers is a quorum voter, so the metadata cannot change while it is down. With three brokers, any one may fail.")
	return out
}

// nameList formats a list of names in a sentence, abbreviating a long one.
type nameList []string

func (n nameList) list(kind string) (text string, many bool) {
	const shown = 5
	switch {
	case len(n) == 1:
		return fmt.Sprintf("%s %s", kind, n[0]), false
	case len(n) <= shown:
		return fmt.Sprintf("%ss %s", kind, strings.Join(n, ", ")), true
	}
	return fmt.Sprintf("%d %ss (%s, …)", len(n), kind, strings.Join(n[:shown], ", ")), true
}

func (n nameList) distinct() nameList { return slices.Compact(slices.Sorted(slices.Values(n))) }

func (n nameList) of(kind string) string {
	text, _ := n.list(kind)
	return upperFirst(text)
}

func (n nameList) have(kind string) string {
	text, many := n.list(kind)
	text = upperFirst(text)
	if many {
		return text + " have"
	}
	return text + " has"
}

func (n nameList) are(kind string) string {
	text, many := n.list(kind)
	if many {
		return text + " are"
	}
	return text + " is"
}

func (n nameList) disks() string {
	text, many := n.list("broker")
	if many {
		return "The disks of " + text + " are"
	}
	return "The disk of " + text + " is"
}

func upperFirst(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
