package format

import "github.com/streambus/streambus/engine/batch"

// Known is what a broker has learned about the remote records of a local replica. It is stored in the data directory,
// not in the bucket.
type Known struct {
	Topic     [16]byte  `json:"topic_id"`
	Partition int32     `json:"partition"`
	Times     TimeBound `json:"times"`
	Suspects  []string  `json:"suspects,omitempty"` // objects that may be missing or corrupt, in order
}

// TimeBound states that no record below End has a timestamp above MaxTimestamp. The zero value states nothing.
type TimeBound struct {
	End          batch.Offset `json:"end"`
	MaxTimestamp int64        `json:"max_timestamp"`
}

// EncodeKnown returns the bytes of a broker's checkpoint.
func EncodeKnown(all []Known) []byte { return seal(all) }

// DecodeKnown is the inverse of EncodeKnown.
func DecodeKnown(b []byte) (all []Known, err error) {
	if err = unseal(b, &all); err != nil {
		return nil, err
	}
	return all, nil
}
