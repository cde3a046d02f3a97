package admin

import (
	"context"
	"time"
)

// Consuming is the former name of ConsumeOptions.
//
// Deprecated: Use [ConsumeOptions].
type Consuming = ConsumeOptions

// Producing is the former name of ProduceOptions.
//
// Deprecated: Use [ProduceOptions].
type Producing = ProduceOptions

// Moving is the former name of ReassignOptions.
//
// Deprecated: Use [ReassignOptions].
type Moving = ReassignOptions

// Mirroring is the former name of MirrorOptions.
//
// Deprecated: Use [MirrorOptions].
type Mirroring = MirrorOptions

// Placed is the former name of Assignment.
//
// Deprecated: Use [Assignment].
type Placed = Assignment

// Moved is the former name of OffsetReset.
//
// Deprecated: Use [OffsetReset].
type Moved = OffsetReset

// Forgotten is the former name of DeletedOffset.
//
// Deprecated: Use [DeletedOffset].
type Forgotten = DeletedOffset

// Done is the former name of Result.
//
// Deprecated: Use [Result].
type Done = Result

// Target is the former name of Position.
//
// Deprecated: Use [Position].
type Target = Position

// Kind is the former name of PositionKind.
//
// Deprecated: Use [PositionKind].
type Kind = PositionKind

// ErrUnserved is the former name of ErrUnsupported.
//
// Deprecated: Use [ErrUnsupported].
var ErrUnserved = ErrUnsupported

// ParseTarget is the former name of ParsePosition.
//
// Deprecated: Use [ParsePosition].
func ParseTarget(s string, now time.Time) (Position, error) { return ParsePosition(s, now) }

// Change is the former name of AlterSettings.
//
// Deprecated: Use [Client.AlterSettings].
func (c *Client) Change(ctx context.Context, of Resource, set map[string]string, unset []string, dryRun bool) ([]Result, error) {
	return c.AlterSettings(ctx, of, set, unset, dryRun)
}

// Reset is the former name of ResetOffsets.
//
// Deprecated: Use [Client.ResetOffsets].
func (c *Client) Reset(ctx context.Context, group string, plan []OffsetReset) error {
	return c.ResetOffsets(ctx, group, plan)
}

// Replicate is the former name of SetReplicationFactor.
//
// Deprecated: Use [Client.SetReplicationFactor].
func (c *Client) Replicate(ctx context.Context, factor int, how ReassignOptions, topics ...string) ([]Assignment, error) {
	return c.SetReplicationFactor(ctx, factor, how, topics...)
}

// Move is the former name of Reassign.
//
// Deprecated: Use [Client.Reassign].
func (c *Client) Move(ctx context.Context, how ReassignOptions, topic string, partitions, to []int32) ([]Assignment, error) {
	return c.Reassign(ctx, how, topic, partitions, to)
}

// Elect is the former name of ElectLeaders.
//
// Deprecated: Use [Client.ElectLeaders].
func (c *Client) Elect(ctx context.Context, unclean bool, topics ...string) ([]Result, error) {
	return c.ElectLeaders(ctx, unclean, topics...)
}

// Forget is the former name of Unregister.
//
// Deprecated: Use [Client.Unregister].
func (c *Client) Forget(ctx context.Context, id int32) ([]Result, error) {
	return c.Unregister(ctx, id)
}

// TurnOver is the former name of Cutover.
//
// Deprecated: Use [Client.Cutover].
func (c *Client) TurnOver(ctx context.Context, from *Client, o MirrorOptions) ([]Result, error) {
	return c.Cutover(ctx, from, o)
}
