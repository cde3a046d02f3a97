package rpc

import "github.com/streambus/streambus/broker/internal/cluster/meta"

func (SchemaFetch) message()   {}
func (SchemaRecords) message() {}
func (SchemaWrite) message()   {}
func (SchemaResult) message()  {}

// SchemaFetch asks for the committed records of _schemas from an offset on.
type SchemaFetch struct {
	Topic   meta.UUID `json:"Topic"`
	From    int64     `json:"From"`
	Wait    bool      `json:"Wait"`    // briefly, if there are no records
	Barrier bool      `json:"Barrier"` // instead of records: confirm the leadership, and return End
}

// SchemaRecords is a part of _schemas.
type SchemaRecords struct {
	Batches []byte `json:"Batches"`
	Next    int64  `json:"Next"`    // the offset after Batches
	End     int64  `json:"End"`     // the high watermark
	Settled bool   `json:"Settled"` // End covers every write that was ever acknowledged
}

// SchemaWrite is a change to the schema registry that the forwarding broker has authorized.
type SchemaWrite struct {
	Caller    Caller `json:"Caller"`
	Op        string `json:"Op"`
	Subject   string `json:"Subject"`
	Version   int32  `json:"Version"`
	Value     string `json:"Value"` // a schema, configuration or mode, as the value of its record in _schemas
	Permanent bool   `json:"Permanent"`
	Force     bool   `json:"Force"`
	Import    bool   `json:"Import"` // the caller may write in IMPORT mode
}

// SchemaResult is the outcome of a SchemaWrite.
type SchemaResult struct {
	Code     int     `json:"Code"` // of the REST API; 0: success
	Message  string  `json:"Message"`
	Value    string  `json:"Value"`    // the registered schema, or the deleted configuration or mode
	Versions []int32 `json:"Versions"` // that were deleted
	End      int64   `json:"End"`      // an offset of _schemas that includes the change
}
