// Package status defines how the admin client asks a broker about its bucket.
//
// Like Kafka's broker loggers, the bucket is a resource of the configuration APIs that holds no settings. DescribeConfigs
// returns the entry BrokerEntry and one entry per topic, whose values are JSON. IncrementalAlterConfigs with ClaimKey
// claims the bucket. Clients and brokers of different releases meet, so the JSON names never change.
package status

// ResourceType is far from Kafka's, which are powers of two. The resource's name is empty.
const ResourceType int8 = 100

const (
	// BrokerEntry names the entry with a Broker.
	BrokerEntry = "broker"
	// TopicPrefix and a topic's name make the name of the entry with its Topic.
	TopicPrefix = "topic/"
	// ClaimKey takes the value ClaimChecked or ClaimForced.
	ClaimKey     = "claim"
	ClaimChecked = "checked"
	ClaimForced  = "forced"
)

// The states of a broker.
const (
	Off      = "off"      // it has no bucket
	Enabling = "enabling" // not all brokers have reached the bucket yet
	Owner    = "owner"
	Detached = "detached"
)

// Broker is one broker's view of the bucket.
type Broker struct {
	URL              string   `json:"url"`
	State            string   `json:"state"`
	BackupMs         int64    `json:"backup_ms"` // Unix time of the last backup; 0: none
	BackupAgeMs      int64    `json:"backup_age_ms"`
	BackupIntervalMs int64    `json:"backup_interval_ms"`
	UploadIntervalMs int64    `json:"upload_interval_ms"`
	MissingObjects   int64    `json:"missing_objects"` // only from the controller
	Failures         []string `json:"failures"`        // only from the controller
}

// Topic sums up the partitions of a topic that a broker leads.
type Topic struct {
	RemoteBytes int64 `json:"remote_bytes"`
	LagBytes    int64 `json:"lag_bytes"`
	LagMs       int64 `json:"lag_ms"`
	// UntieredBytes are local only, because of remote.storage.enable=false. They are not in LagBytes, which clients wait for
	// to reach 0.
	UntieredBytes int64 `json:"untiered_bytes,omitempty"`
	Hold
}

// Hold says why records are not uploaded, if that is up to neither the upload interval nor the store.
type Hold struct {
	Setting string `json:"excluded_by,omitempty"` // the topic setting that excludes them, as KEY=VALUE
	Reason  string `json:"held_by,omitempty"`     // what they wait for
}
