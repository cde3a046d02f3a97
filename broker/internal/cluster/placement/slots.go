package placement

// MovesPerBroker bounds the replicas that one broker copies at a time. Each batch then completes soon, and frees its old
// replicas' space.
const MovesPerBroker = 20

// Slots decides which moves of a plan start now. The zero value is ready for use.
type Slots struct {
	Room map[int32]int64 // the bytes that each broker can take; one that is absent has no limit

	copies map[int32]int
	bytes  map[int32]int64
}

// Take counts a move in progress, which copies that many bytes to each receiver. All of them count, although some may
// have arrived: at worst, the next move waits for this one.
func (s *Slots) Take(bytes int64, receivers []int32) {
	if s.copies == nil {
		s.copies, s.bytes = map[int32]int{}, map[int32]int64{}
	}
	for _, id := range receivers {
		s.copies[id]++
		s.bytes[id] += bytes
	}
}

// TryTake counts a move if all its receivers have a free slot and room for it, and reports whether it did.
func (s *Slots) TryTake(bytes int64, receivers []int32) bool {
	for _, id := range receivers {
		if free, known := s.Room[id]; s.copies[id] >= MovesPerBroker || known && s.bytes[id]+bytes > free {
			return false
		}
	}
	s.Take(bytes, receivers)
	return true
}

// Footprint returns the disk space that a log of that size may take, with what is preallocated for its active segment.
func Footprint(size int64) int64 {
	if size == 0 {
		return 0
	}
	return size + min(max(size/3, 256<<10), 16<<20)
}
