package sandbox

import (
	"context"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/streambus/streambus/loadscript/internal/script"
)

// Extra file descriptors of the sandbox child.
const (
	responseFD = 3
	traceFD    = 4
)

// Init returns immediately unless Read started this process; in that case it evaluates one script and exits.
// Call it at the start of main and TestMain.
func Init() {
	if os.Getenv(childEnv) == "" {
		return
	}
	if err := readOne(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func readOne() error {
	var req request
	if err := gob.NewDecoder(os.Stdin).Decode(&req); err != nil {
		return err
	}
	trace, err := syscall.Mmap(traceFD, 0, traceBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	syscall.Close(traceFD)
	out := os.NewFile(responseFD, "response")
	if err := limitSelf(req); err != nil {
		return err
	}
	req.Options.Print, req.Options.OnStep = os.Stdout, (&tracer{page: trace}).step
	var a response
	if req.Tests.On {
		tests, err := script.RunTests(context.Background(), req.Options, req.Tests.Run)
		a = pack(&script.Script{}, err)
		a.Tests = tests
	} else {
		a = pack(script.Load(context.Background(), req.Options))
	}
	if err := gob.NewEncoder(out).Encode(a); err != nil {
		return err
	}
	return out.Close()
}

// limitSelf limits this process's memory, CPU time and open files, and forbids file writes and core dumps.
func limitSelf(req request) error {
	debug.SetMemoryLimit(int64(req.Memory) / 2) // collect garbage before reaching the limit
	seconds := uint64((req.Options.Timeout + childGrace).Seconds()) + 1
	limits := []struct {
		what  int
		value uint64
	}{{syscall.RLIMIT_CPU, 4 * seconds}, {syscall.RLIMIT_FSIZE, 0}, {syscall.RLIMIT_CORE, 0},
		{syscall.RLIMIT_NOFILE, 64}, {rlimitData, req.Memory}}
	for _, l := range limits {
		if l.what == rlimitData && raceDetector {
			continue // the race detector's shadow memory alone exceeds it
		}
		if err := syscall.Setrlimit(l.what, &syscall.Rlimit{Cur: l.value, Max: l.value}); err != nil {
			return fmt.Errorf("script: set sandbox limits: %w", err)
		}
	}
	return nil
}

// rlimitData limits private writable memory. Unlike RLIMIT_AS, it ignores address space that Go only reserves.
const rlimitData = syscall.RLIMIT_DATA

// tracer publishes the script's current position to the parent.
type tracer struct {
	page []byte
	file string
	line int32
}

// step is called before each step of a thread.
func (t *tracer) step(file string, line, col int32) {
	if line == t.line && file == t.file || line == 0 {
		return
	}
	le := binary.LittleEndian
	if file != t.file {
		t.file = file
		le.PutUint32(t.page[8:], uint32(copy(t.page[12:], t.file)))
	}
	t.line = line
	le.PutUint32(t.page, uint32(line))
	le.PutUint32(t.page[4:], uint32(col))
}
