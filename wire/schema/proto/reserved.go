package proto

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/types/descriptorpb"
)

// mergeReserved rewrites the reservations of messages and enums, and of those nested in them, in one form for each set of
// numbers and names. Libraries order and group them differently when they print a schema.
func mergeReserved(messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) {
	for _, m := range messages {
		m.ReservedRange = mergeRanges(m.ReservedRange, 0, func(r *descriptorpb.DescriptorProto_ReservedRange, end int32) { r.End = &end })
		slices.Sort(m.ReservedName)
		mergeReserved(m.NestedType, m.EnumType)
	}
	for _, e := range enums {
		e.ReservedRange = mergeRanges(e.ReservedRange, 1, func(r *descriptorpb.EnumDescriptorProto_EnumReservedRange, end int32) { r.End = &end })
		slices.Sort(e.ReservedName)
	}
}

type numberRange interface {
	GetStart() int32
	GetEnd() int32
}

// mergeRanges sorts ranges, and joins those that touch. toNext leads from a range's end to the first number after it: a
// message's ranges exclude their end, and an enum's include it.
func mergeRanges[R numberRange](ranges []R, toNext int64, setEnd func(R, int32)) (merged []R) {
	slices.SortFunc(ranges, func(a, b R) int { return cmp.Compare(a.GetStart(), b.GetStart()) })
	for _, r := range ranges {
		if last := len(merged) - 1; last >= 0 && int64(r.GetStart()) <= int64(merged[last].GetEnd())+toNext {
			setEnd(merged[last], max(merged[last].GetEnd(), r.GetEnd()))
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}
