package disk

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// The kernel limits the mappings of a process, and Go's runtime ends the process when it cannot get one for its heap. So
// mapped files have a budget, which leaves a quarter of the limit to the heap, threads and buffers (M6).

// mapCountFile holds the kernel's limit. Tests replace it.
var mapCountFile = "/proc/sys/vm/max_map_count"

// defaultMapCount is Linux's default, for systems that do not tell.
const defaultMapCount = 65530

var (
	mapBudget   atomic.Int64 // 0 until the limit has been read
	mappedFiles atomic.Int64 // by OS.Map
)

// MapBudget returns how many files OS has mapped in this process, and how many it may. It reads the kernel's limit
// again, so that raising it needs no restart.
func MapBudget() (used, budget int64) {
	text, err := os.ReadFile(mapCountFile)
	if limit, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
		mapBudget.Store(limit - limit/4)
	}
	mapBudget.CompareAndSwap(0, defaultMapCount-defaultMapCount/4)
	return mappedFiles.Load(), mapBudget.Load()
}

// takeMapping counts the mapping of a file, or fails with ENOMEM. A file of one page costs little as a copy, so it may
// use only half of the budget. The rest remains for the files whose copies would fill the heap.
func takeMapping(size int64) error {
	budget := mapBudget.Load()
	if budget == 0 {
		_, budget = MapBudget()
	}
	if size <= PageSize {
		budget /= 2
	}
	for {
		n := mappedFiles.Load()
		if n >= budget {
			return fmt.Errorf("%w: %d files are mapped", syscall.ENOMEM, n)
		}
		if mappedFiles.CompareAndSwap(n, n+1) {
			return nil
		}
	}
}

func returnMapping() { mappedFiles.Add(-1) }
