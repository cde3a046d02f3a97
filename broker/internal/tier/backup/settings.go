package backup

import (
	"cmp"

	"github.com/streambus/streambus/broker/internal/config"
)

// carried are the broker settings that decide which records, offsets and backups are kept. A backup has them, because
// the configuration files are lost with the brokers.
var carried = []string{
	"log.cleanup.policy", "log.retention.bytes", "log.retention.ms", "log.local.retention.bytes", "log.local.retention.ms",
	"log.cleaner.delete.retention.ms", "log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms",
	"log.cleaner.min.cleanable.ratio", "log.message.timestamp.type", "min.insync.replicas", "unclean.leader.election.enable",
	"producer.id.expiration.ms", "transactional.id.expiration.ms", "offsets.retention.minutes", "remote.backup.retention.ms",
}

// carriedSettings returns those that are not at their defaults, by whether they can be set without a restart.
func carriedSettings(v *config.View) (dynamic, static map[string]string) {
	dynamic, static = map[string]string{}, map[string]string{}
	for _, key := range carried {
		switch d, value := config.Find(key), v.Value(key); {
		case value.Raw == cmp.Or(d.TieredDefault, d.Default) || value.Source == config.Default && d.TieredDefault != "":
		case d.Dynamic:
			dynamic[key] = value.Raw
		default:
			static[key] = value.Raw
		}
	}
	return dynamic, static
}
