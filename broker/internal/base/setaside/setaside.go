// Package setaside defines how the admin client lists, inspects and deletes the old copies in a broker's set-aside/.
//
// The client sends DescribeConfigs for ResourceType, because that request is not forwarded to the controller. The resource's
// name is an action, and the keys name the copies. Each entry of the response is a Copy in JSON. Clients and brokers of
// different releases meet, so the JSON names and values never change.
//
// A deletion is an AlterReplicaLogDirs request, which is not forwarded either. It moves partition 0 of a topic with the copy's name
// to DeleteDir.
package setaside

import "time"

// ResourceType is far above those of Kafka.
const ResourceType int8 = 102

// DeleteDir is no absolute path, so Kafka and older releases answer LOG_DIR_NOT_FOUND.
const DeleteDir = "streambus:delete-old-copy"

// The actions. Inspect applies to the named copies, and ignores names that the broker does not have.
const (
	List    = "list"
	Inspect = "inspect"
)

// The values of Copy.State.
const (
	Pending     = "pending"
	Unconfirmed = "unconfirmed"
	Kept        = "kept"
	LastCopy    = "last_copy"
)

// Copy is a directory in set-aside/. A time is zero if it is unknown or does not apply.
type Copy struct {
	Name      string    `json:"name"`
	Path      string    `json:"path"`
	Partition string    `json:"partition"`
	State     string    `json:"state"`
	Bytes     int64     `json:"bytes"`
	Since     time.Time `json:"since"`
	Expires   time.Time `json:"expires"`

	// Only Inspect sets these fields. The timestamps are in milliseconds, because producers choose them freely.
	Start    int64 `json:"start,omitzero"`
	End      int64 `json:"end,omitzero"`
	Records  int64 `json:"records,omitzero"`
	OldestMs int64 `json:"oldest_ms,omitzero"`
	NewestMs int64 `json:"newest_ms,omitzero"`
	Corrupt  bool  `json:"corrupt,omitzero"`

	// Error says why the action has failed for this copy.
	Error string `json:"error,omitzero"`
}
