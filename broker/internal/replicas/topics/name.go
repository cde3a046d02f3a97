package topics

import (
	"fmt"
	"strings"
)

// Names of the internal topics.
const (
	MetadataTopic     = "__cluster_metadata"
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
)

// maxName is Kafka's limit: a log's directory name is the topic, a dash and the partition, and must fit in 255 bytes.
const maxName = 249

// CheckName applies Kafka's rules for topic names. Errors: ErrName.
func CheckName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%w: it is empty", ErrName)
	case name == "." || name == "..":
		return fmt.Errorf("%w: %q", ErrName, name)
	case len(name) > maxName:
		return fmt.Errorf("%w: it has %d characters, the limit is %d", ErrName, len(name), maxName)
	case name == MetadataTopic:
		return fmt.Errorf("%w: %q is reserved for the metadata log", ErrName, name)
	}
	for _, r := range name {
		if !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-", r) {
			return fmt.Errorf("%w: %q contains %q; only ASCII letters, digits, '.', '_' and '-' are allowed", ErrName, name, r)
		}
	}
	return nil
}

// metricName returns the name as metrics show it, where '.' and '_' are the same. Kafka rejects a topic that collides
// with another in this form, and monitoring tools rely on that.
func metricName(name string) string { return strings.ReplaceAll(name, ".", "_") }
