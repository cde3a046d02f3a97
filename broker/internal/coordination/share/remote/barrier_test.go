package remote

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

func TestApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		var exited atomic.Bool
		s := New(Options{Call: func(ctx context.Context, to transport.Target, call int8, body []byte) ([]byte, error) {
			calls.Add(1)
			var asked rpc.MetadataIndex
			if err := rpc.Decode(body, &asked); err != nil || call != rpc.CallAwaitIndex {
				t.Errorf("call %d: %v", call, err)
			}
			switch {
			case to.Address == "exiting" && exited.Swap(true):
				return nil, fmt.Errorf("dial: %w", transport.ErrRefused)
			case to.Address == "exiting", to.Address == "broken":
				return nil, io.EOF
			case to.Address == "at 5" && asked.Index > 5:
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return rpc.Encode(rpc.Empty{}), nil
		}})
		defer s.Close()
		for _, step := range []struct {
			name   string
			index  uint64
			other  string
			passes bool
			calls  int64
		}{
			{"all have applied it", 5, "at 5", true, 2},
			{"an earlier index needs no call", 4, "at 5", true, 0},
			{"one lags or hangs", 6, "at 5", false, 2},
			{"the next caller asks again, and one has exited", 6, "exiting", true, 3},
			{"a broken connection proves no exit", 7, "broken", false, 6},
			{"nor does an unknown address", 7, "", false, 1},
		} {
			others := []transport.Target{{Address: "current"}, {Address: step.other}}
			passed := s.Applied(step.index, others, 100*time.Millisecond)
			time.Sleep(time.Second)
			got := false
			select {
			case <-passed:
				got = true
			default:
			}
			if n := calls.Swap(0); got != step.passes || n != step.calls {
				t.Errorf("%s: passed is %v after %d calls, want %v after %d", step.name, got, n, step.passes, step.calls)
			}
		}
	})
}
