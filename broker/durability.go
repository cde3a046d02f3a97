package broker

import (
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/text"
)

// namedTopics is how many topics with relaxed durability a message names.
const namedTopics = 20

// durability describes what an acknowledgement guarantees, for the start line.
func (b *Broker) durability() string {
	relaxed := b.topics.Relaxed()
	switch {
	case disk.InMemory(b.o.Config.DataDir()):
		return "the data directory is in memory (tmpfs or ramfs), so a reboot loses all records"
	case topics.IsRelaxed(b.topics.Live().View(), nil):
		return "acknowledged records are in the page cache and may be lost on power failure (log.flush.interval.messages is above 1)"
	case len(relaxed) > 0:
		return "records are flushed to disk before they are acknowledged, but flush.messages relaxes that for " +
			text.Abridge(relaxed, namedTopics, ", ")
	}
	if _, clustered := b.o.Config.InterBrokerListener(); clustered {
		return "every record is flushed to disk before it is acknowledged; with acks=all, one replica of three or more may flush later"
	}
	return "every record is flushed to disk before it is acknowledged"
}

// adminProblems lists the problems that the admin client gets. The topics with relaxed durability are not among the
// reasons of /readyz, which needs no authentication.
func (b *Broker) adminProblems() []problem.Problem {
	all := b.health.Problems()
	if relaxed := b.topics.Relaxed(); len(relaxed) > 0 {
		all = append(all, problem.Problem{Code: problem.RelaxedDurability, Notice: true,
			Message: "flush.messages relaxes the durability of " + text.Abridge(relaxed, namedTopics, ", ") +
				", so a power cut can lose acknowledged records there"})
	}
	return all
}
