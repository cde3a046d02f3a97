package testenv

import "runtime"

// LiveHeap returns the bytes of reachable objects. The calling test must not run in parallel with others.
func LiveHeap() int64 {
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its objects for one collection.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
