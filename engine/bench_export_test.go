package engine

// Checkpoint returns when all flushed batches are written to their segments, and those are synced.
func Checkpoint(e *Engine) error { return e.checkpoints.await() }
