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
	// Nothing interrupts a built-in, so the process must end. The limit lasts until it exits.
	overdue, _ := script.StartStopwatch().WithLimit(context.Background(), req.Options.Timeout+childGrace)
	context.AfterFunc(overdue, func() { os.Exit(exitTimeout) })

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
	limits := map[int]uint64{syscall.RLIMIT_CPU: 4 * seconds, syscall.RLIMIT_FSIZE: 0, syscall.RLIMIT_CORE: 0, syscall.RLIMIT_NOFILE: 64}
	if !raceDetector { // whose shadow memory alone exceeds any limit
		// RLIMIT_DATA counts private writable memory. But Go reserves address space first, and Linux lets a mapping that
		// replaces another exceed that limit by any amount, so only the next allocation would fail.
		limits[syscall.RLIMIT_DATA] = req.Memory
		if reserved, ok := addressSpace(); ok {
			limits[syscall.RLIMIT_AS] = reserved + req.Memory
		}
	}
	for what, value := range limits {
		var l syscall.Rlimit
		err := syscall.Getrlimit(what, &l)
		value = min(value, l.Cur)
		if err == nil {
			err = syscall.Setrlimit(what, &syscall.Rlimit{Cur: value, Max: value})
		}
		if err != nil {
			return fmt.Errorf("script: set sandbox limits: %w", err)
		}
	}
	return nil
}

// addressSpace returns the virtual size of this process in bytes, if /proc has it.
func addressSpace() (size uint64, ok bool) {
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &size)
	}
	return size * uint64(os.Getpagesize()), err == nil
}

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
