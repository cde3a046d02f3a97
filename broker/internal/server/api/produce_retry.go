package api

import (
	"bytes"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// checkRetry returns an error unless the log has the records of a batch that the engine took for a retry. The engine
// compares only sequences, which does not tell two producers apart that got one ID from two clusters (meta.Ambiguous).
// The original must be flushed. Clients respond to the error with a new epoch, or report it.
func (a *ack) checkRetry() error {
	if a.retry == nil {
		return nil
	}
	base := batch.Offset(a.part.BaseOffset)
	span, err := a.to.Log().Read(base, a.to.Log().EndOffset(), 1)
	defer span.Release()
	var stored []byte
	if err == nil {
		stored, err = span.AppendTo(nil)
	}
	var original batch.Batch
	if err == nil {
		original, err = batch.First(stored)
	}
	if err == nil && original.BaseOffset() == base && original.BaseTimestamp() == a.retry.BaseTimestamp() &&
		bytes.Equal(original.Records(), a.retry.Records()) {
		return nil
	}
	return fmt.Errorf("%w: producer %d has already sent sequence %d, but offset %d does not have these records; "+
		"a producer that got its ID from another cluster must restart",
		engine.ErrOutOfOrderSequence, a.retry.ProducerID(), a.retry.BaseSequence(), base)
}
