package api

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// naming returns a request whose first array names that many groups or transactional IDs.
func naming(k wire.Key, n int) wire.Message {
	m := wire.NewRequest(k)
	names := firstArray(m)
	names.Set(reflect.MakeSlice(names.Type(), n, n))
	for i := range n {
		name := names.Index(i)
		if name.Kind() == reflect.Struct {
			name = name.FieldByName("GroupID")
		}
		name.SetString(longName(i))
	}
	return m
}

func longName(i int) string { return fmt.Sprintf("test-%036d", i) }

// firstArray returns the first array of a message in its latest version.
func firstArray(m wire.Message) reflect.Value {
	for field, v := range reflect.ValueOf(m).Elem().Fields() {
		if v.Kind() == reflect.Slice && field.Name != "Topics" {
			return v
		}
	}
	panic(m.Key())
}

// The sizes are a thirty-second of those in 256 MiB: 48,000 names are answered, and 105,000 or 220,000 are refused.
func TestTooManyNamesAreRefusedOneByOne(t *testing.T) {
	testenv.SkipSlowRace(t)
	f := newFixture(t)
	f.limitMemory(2 << 20)
	call := func(k wire.Key, names int) wire.Message {
		p, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(frameOf(table[k].max, naming(k, names))))
		var o listen.Out
		if err != nil || p.Finish(t.Context(), &o) != nil {
			t.Fatalf("%v with %d names: %v", k, names, err)
		}
		defer o.Discard()
		resp := wire.NewResponse(k)
		decodeResponse(t, o.Bytes(), table[k].max, resp)
		return resp
	}
	for _, k := range []wire.Key{wire.KeyFindCoordinator, wire.KeyDescribeGroups, wire.KeyConsumerGroupDescribe,
		wire.KeyShareGroupDescribe, wire.KeyDeleteGroups, wire.KeyDescribeTransactions, wire.KeyOffsetFetch,
		wire.KeyDescribeShareGroupOffsets} {
		for _, n := range []int{3300, 6900} {
			results := firstArray(call(k, n))
			if results.Len() != n {
				t.Fatalf("%v: %d results for %d names", k, results.Len(), n)
			}
			last := results.Index(n - 1)
			name := last.FieldByNameFunc(func(s string) bool { return s == "GroupID" || s == "Key" || s == "TransactionalID" })
			if code := last.FieldByName("ErrorCode").Interface(); code != wire.CodePolicyViolation || name.String() != longName(n-1) {
				t.Errorf("%v: the last of %d results is %+v", k, n, last)
			}
			if message := last.FieldByName("ErrorMessage"); n == 3300 && message.IsValid() && message.IsNil() {
				t.Errorf("%v: no advice", k)
			}
			if used := f.Memory.Stats().Used; used != 0 {
				t.Errorf("%v: %d bytes stay reserved", k, used)
			}
		}
	}
	found := call(wire.KeyFindCoordinator, 1500).(*wire.FindCoordinatorResponse)
	if code := found.Coordinators[1499].ErrorCode; code != wire.CodeNone {
		t.Errorf("the coordinators of as many groups as DescribeGroups answers: %v", code)
	}
}
