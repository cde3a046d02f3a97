package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

// writeTimeout limits a write, with all its attempts. It outlasts a failover.
const writeTimeout = 15 * time.Second

// write has the leader execute an authorized write, and waits briefly until the local state has it.
func (r *Registry) write(ctx context.Context, w rpc.SchemaWrite) (rpc.SchemaResult, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	// Repeating a deletion would report that there is nothing to delete, or delete the next latest version.
	// A registration that asks for another versionProperty than it gets adds a version each time.
	idempotent := w.Op == opRegister && !strings.Contains(w.Value, `"`+versionProperty+`":`) || w.Op == opSetConfig || w.Op == opSetMode
	var unknown error
	for {
		at := r.route()
		result, err := r.attempt(ctx, at, w, idempotent)
		switch refusal := (*Error)(nil); {
		case errors.As(err, &refusal):
			return result, err
		case err == nil && result.Code != 0:
			return result, &Error{Code(result.Code), result.Message}
		case err == nil:
			soon, cancel := context.WithTimeout(ctx, staleAfter)
			defer cancel()
			_ = r.await(soon, position{at.topic, result.End}) // the write is committed either way
			return result, nil
		case errors.Is(err, errUnknownOutcome), errors.Is(err, transport.ErrNoResponse), transport.HasCode(err, wire.CodeRequestTimedOut):
			unknown = Errorf(TimedOut, "The write was not confirmed, and may still take effect: %v", err)
		case errors.Is(err, errCreated):
			continue
		}
		if unknown != nil && !idempotent || !r.pause(ctx, at) {
			return result, cmp.Or(unknown, unavailable(err))
		}
	}
}

// errCreated reports that _schemas exists now.
var errCreated = errors.New("_schemas was created")

func (r *Registry) attempt(ctx context.Context, at *routed, w rpc.SchemaWrite, idempotent bool) (result rpc.SchemaResult, err error) {
	switch {
	case !at.exists():
		return r.createTopic(ctx, w)
	case at.local != nil:
		return r.serveWrite(ctx, w)
	}
	w.Caller.Broker = strconv.Itoa(r.o.Topics.Live().View().Int("node.id"))
	err = r.call(ctx, at, !idempotent, rpc.CallSchemaWrite, w, &result)
	return result, err
}

// createTopic creates _schemas for the first write that changes something.
func (r *Registry) createTopic(ctx context.Context, w rpc.SchemaWrite) (rpc.SchemaResult, error) {
	if err := r.Barrier(ctx); err != nil {
		return rpc.SchemaResult{}, err
	}
	decide, err := r.prepare(ctx, w)
	var c change
	if err == nil {
		c, err = r.decideAt(position{}, decide)
	}
	switch {
	case r.route().exists():
		return rpc.SchemaResult{}, errCreated
	case err != nil || len(c.records) == 0:
		return c.result, err
	}
	if _, err := r.o.Topics.EnsureSchemas(ctx); err != nil {
		return rpc.SchemaResult{}, fmt.Errorf("cannot create _schemas: %v", err) // whatever the outcome, nothing was written
	}
	return rpc.SchemaResult{}, errCreated
}
