// Package sandbox evaluates scripts in a child process with bounded memory and time.
//
// A step limit bounds neither memory nor the time of a single built-in: "a" * (1 << 29) takes no step, and max(range(1 <<
// 60)) never ends. Read therefore evaluates the script in a sandbox: a child process of the same executable
// (Init) under resource limits. The child publishes its current position in shared memory, so a diagnostic can
// name the line even after the child is killed.
//
//	loadscript ---request (stdin, gob)--------------> child: sets its limits, calls Load
//	           <--print() output (stdout)------------
//	           <--response (fd 3, gob)---------------
//	           <--trace (fd 4, a mapped file)--------
//
// The trace is one page, little endian. The child updates it at each step:
//
//	| line 4 | column 4 | length 4 | file name, length bytes |
package sandbox

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// childEnv marks a process as the sandbox child.
const childEnv = "LOADSCRIPT_READS_SCRIPT"

const (
	traceBytes    = 4096
	responseBytes = 256 << 20 // exceeds the pools of any plan that fits the memory limit
	crashBytes    = 64 << 10  // stderr kept from a crashed child
	childGrace    = 2 * time.Second
	exitTimeout   = 124 // the child's exit code if a built-in exceeds the time limit by childGrace
)

// request is the parent's message to the child.
type request struct {
	Options script.Options // without Print
	Memory  uint64
	Tests   testMode
}

// response carries the results of Load back to the parent.
type response struct {
	Script []byte           // JSON, which unlike gob distinguishes empty lists from nil
	Unused []script.Setting // Script.Unused
	Pools  [][][]byte       // the distinct pools, which JSON omits
	Uses   []int            // an index in Pools for each of Plan.Pools
	Errors script.Errors
	File   *fileError // an *fs.PathError
	Other  string     // any other error
	Tests  []script.TestResult
}

type fileError struct{ Op, Path, Text, Kind string }

// Read runs Load in a child process with bounded memory. A script that exceeds the memory or time limit yields an
// ordinary diagnostic. The calling program must call Init at the start of main.
//
// If the script stops at a file to stream, Read scans that without a time limit, adds the result to opts.Scans, and
// evaluates the script again.
func Read(ctx context.Context, opts script.Options) (*script.Script, error) {
	output := &resumedWriter{out: opts.WithDefaults().Print}
	opts.Print, opts.DeferScans = output, true
	if opts.Scans == nil {
		opts.Scans = map[string]datafile.Summary{}
	}
	files := map[string]datafile.File{}
	for {
		output.skip = output.written
		a, err := runChild(ctx, opts, testMode{})
		if err != nil {
			return &script.Script{}, err
		}
		s, err := a.unpack()
		if s.Unscanned == nil {
			return s, err
		}
		file := s.Unscanned.File
		if earlier, ok := files[file.Path]; ok && earlier != file {
			return s, &fs.PathError{Op: "read", Path: file.Path, Err: errors.New("is still being written")}
		}
		files[file.Path] = file
		progress := datafile.Progress(cmp.Or(opts.Progress, output.out), "checking "+filepath.Base(file.Path))
		opts.Scans[string(s.Unscanned.Encode())] = datafile.Scan(ctx, *s.Unscanned, progress)
	}
}

// resumedWriter omits what a script has already printed in an earlier evaluation.
type resumedWriter struct {
	out           io.Writer
	written, skip int
}

func (w *resumedWriter) Write(p []byte) (int, error) {
	skipped := min(w.skip, len(p))
	n, err := w.out.Write(p[skipped:])
	w.skip, w.written = w.skip-skipped, w.written+n
	return skipped + n, err
}

func runChild(ctx context.Context, opts script.Options, tests testMode) (*response, error) {
	opts = opts.WithDefaults()
	r := &child{opts: opts, tests: tests}
	if err := r.start(ctx); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		return nil, fmt.Errorf("script: start sandbox process for %s: %w", opts.Path, err)
	}
	defer r.release()
	got, err := r.wait()
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil:
		return got, nil
	case r.cmd.ProcessState.ExitCode() == exitTimeout:
		return nil, r.scriptError(script.ErrTimeout.Error(), "a script only describes the load; the engine generates the records")
	}
	return nil, r.explain(err)
}

// child is the parent's handle on the child process.
type child struct {
	tests    testMode
	opts     script.Options
	cmd      *exec.Cmd
	response *os.File // read end of the pipe
	trace    []byte   // mapped
	crash    bytes.Buffer
}

func (r *child) start(ctx context.Context) error {
	var in bytes.Buffer
	sent := r.opts
	sent.Print, sent.Progress = nil, nil
	if sent.Source != nil && len(sent.Source) == 0 {
		sent.Source = []byte("\n") // gob does not distinguish empty from nil
	}
	if err := gob.NewEncoder(&in).Encode(request{Options: sent, Memory: r.opts.MaxMemory, Tests: r.tests}); err != nil {
		return err
	}
	file, err := createTrace()
	if err != nil {
		return err
	}
	defer file.Close()
	os.Remove(file.Name()) // the two processes share only the descriptor
	if err := file.Truncate(traceBytes); err != nil {
		return err
	}
	if r.trace, err = syscall.Mmap(int(file.Fd()), 0, traceBytes, syscall.PROT_READ, syscall.MAP_SHARED); err != nil {
		return err
	}
	readEnd, writeEnd, err := os.Pipe()
	if err != nil {
		r.release()
		return err
	}
	defer writeEnd.Close()
	r.response = readEnd
	program, err := self()
	if err != nil {
		r.release()
		return err
	}
	r.cmd = exec.CommandContext(ctx, program)
	r.cmd.Args = []string{os.Args[0], "(reading " + r.opts.Path + ")"} // shown by ps
	// With cgo, each thread's stack and malloc arena would count against the memory limit.
	r.cmd.Env = []string{childEnv + "=1", "GOTRACEBACK=none", "GOMAXPROCS=2", "MALLOC_ARENA_MAX=1"}
	r.cmd.Stdin, r.cmd.Stdout, r.cmd.Stderr = &in, onlyWriter{r.opts.Print}, &limitedBuffer{&r.crash, crashBytes}
	r.cmd.ExtraFiles = []*os.File{writeEnd, file}
	if err := r.cmd.Start(); err != nil {
		r.release()
		return err
	}
	return nil
}

// createTrace creates the file of the trace. A container with a read-only root can write only to /dev/shm.
func createTrace() (*os.File, error) {
	const pattern = "loadscript-trace-"
	file, err := os.CreateTemp("", pattern)
	if err == nil {
		return file, nil
	}
	if file, shmErr := os.CreateTemp("/dev/shm", pattern); shmErr == nil {
		return file, nil
	}
	return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
}

// self returns the path of this executable. On Linux it works even if the file has since been replaced.
func self() (string, error) {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

func (r *child) release() {
	if r.response != nil {
		r.response.Close()
	}
	if r.trace != nil {
		syscall.Munmap(r.trace)
	}
}

// wait reads the response and waits for the child to exit.
func (r *child) wait() (*response, error) {
	var a response
	err := gob.NewDecoder(io.LimitReader(r.response, responseBytes)).Decode(&a)
	r.response.Close() // unblocks a child that is still writing
	if ended := r.cmd.Wait(); err != nil && ended != nil {
		err = ended
	}
	return &a, err
}

// explain diagnoses a child that sent no response.
func (r *child) explain(err error) error {
	stderr := r.crash.String()
	switch {
	case strings.Contains(stderr, "out of memory") || strings.Contains(stderr, "cannot allocate memory") ||
		strings.HasPrefix(strings.TrimSpace(stderr), "SIGSEGV") || r.nearMemoryLimit():
		return r.scriptError(fmt.Sprintf("the script needs more than %s of memory", plan.FormatSize(float64(r.opts.MaxMemory))),
			"a script only describes the load; the engine generates the records")
	case strings.Contains(stderr, "stack overflow") || strings.Contains(stderr, "stack exceeds"):
		return r.scriptError("values are nested too deeply", "")
	}
	first, _, _ := strings.Cut(strings.TrimSpace(stderr), "\n")
	return fmt.Errorf("script: sandbox process for %s failed: %w: %s", r.opts.Path, err, first)
}

// nearMemoryLimit reports whether the child used more than half of its memory limit. The Go runtime does not always
// print a message when an allocation fails: a failed stack allocation ends in a bare SIGSEGV, whereas a nil dereference
// would panic.
func (r *child) nearMemoryLimit() bool {
	use, ok := r.cmd.ProcessState.SysUsage().(*syscall.Rusage)
	return ok && uint64(use.Maxrss)*1024 > r.opts.MaxMemory/2
}

// scriptError returns a diagnostic at the child's last traced position, which an operator or a built-in may have left.
func (r *child) scriptError(message, example string) error {
	d := script.Diagnostic{Message: message + " (at or after this line)", Example: example, Width: 1}
	le := binary.LittleEndian
	n := min(le.Uint32(r.trace[8:]), traceBytes-12)
	d.Pos = plan.Pos{File: string(r.trace[12 : 12+n]), Line: int(le.Uint32(r.trace)), Column: int(le.Uint32(r.trace[4:]))}
	if n == 0 { // execution had not started
		d.Pos = plan.Pos{File: r.opts.Path, Line: 1, Column: 1}
	}
	text := r.opts.Source
	if text == nil || d.Pos.File != r.opts.Path {
		text, _ = os.ReadFile(d.Pos.File) // on error, the diagnostic has no source line
	}
	if lines := strings.Split(string(textfile.ToUTF8(text)), "\n"); d.Pos.Line >= 1 && d.Pos.Line <= len(lines) {
		d.Source = strings.TrimSuffix(lines[d.Pos.Line-1], "\r")
	}
	return script.Errors{d}
}

// onlyWriter hides an *os.File so that exec gives the child a pipe; the child may not write to files.
type onlyWriter struct{ io.Writer }

// limitedBuffer keeps the first max bytes and discards the rest.
type limitedBuffer struct {
	*bytes.Buffer
	max int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.Buffer.Write(p[:min(len(p), max(b.max-b.Len(), 0))])
	return len(p), nil
}

// pack builds a response from the results of Load.
func pack(s *script.Script, err error) response {
	a := response{Unused: s.Unused}
	var pe *fs.PathError
	switch {
	case err == nil:
	case errors.As(err, &a.Errors):
	case errors.As(err, &pe):
		a.File = &fileError{Op: pe.Op, Path: pe.Path, Text: pe.Err.Error()}
		if errors.Is(err, fs.ErrNotExist) {
			a.File.Kind = "missing"
		}
	default:
		a.Other = err.Error()
	}
	if s.Plan != nil {
		a.Pools, a.Uses = distinct(s.Plan.Pools())
	}
	a.Script, err = json.Marshal(s)
	if err != nil {
		a.Other = "encode plan: " + err.Error()
	}
	return a
}

// distinct returns each pool once, and the index of each use's pool. Every column that a script takes from a table refers
// to the whole table, and gob would copy it for each.
func distinct(uses []*[][]byte) (pools [][][]byte, indexes []int) {
	type identity struct {
		first  *[]byte
		length int
	}
	known := map[identity]int{}
	for _, use := range uses {
		id := identity{length: len(*use)}
		if id.length > 0 {
			id.first = &(*use)[0]
		}
		if _, ok := known[id]; !ok {
			known[id], pools = len(pools), append(pools, *use)
		}
		indexes = append(indexes, known[id])
	}
	return pools, indexes
}

func (a *response) unpack() (*script.Script, error) {
	s := &script.Script{}
	if a.Other != "" {
		return s, errors.New(a.Other)
	}
	if err := json.Unmarshal(a.Script, s); err != nil {
		return s, fmt.Errorf("script: decode plan from the sandbox: %w", err)
	}
	s.Unused = a.Unused
	if s.Plan != nil {
		for i, p := range s.Plan.Pools() {
			*p = a.Pools[a.Uses[i]]
		}
	}
	switch {
	case len(a.Errors) > 0:
		return s, a.Errors
	case a.File != nil:
		pe := &fs.PathError{Op: a.File.Op, Path: a.File.Path, Err: errors.New(a.File.Text)}
		if a.File.Kind == "missing" {
			pe.Err = syscall.ENOENT // the file system's own error
		}
		return s, pe
	}
	return s, nil
}

// testMode tells the sandbox child to run tests.
type testMode struct {
	On  bool
	Run string
}

// ReadTests runs script.RunTests in the sandbox. If run is not nil, it runs only the tests whose names match. An error
// is as for Read, and means that no test ran.
func ReadTests(ctx context.Context, opts script.Options, run *regexp.Regexp) ([]script.TestResult, error) {
	mode := testMode{On: true}
	if run != nil {
		mode.Run = run.String()
	}
	a, err := runChild(ctx, opts, mode)
	if err != nil {
		return nil, err
	}
	_, err = a.unpack()
	return a.Tests, err
}
