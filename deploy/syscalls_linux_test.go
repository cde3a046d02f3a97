//go:build e2e

package deploy

import (
	"cmp"
	"debug/elf"
	"debug/gosym"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// A refused system call often falls back silently to a slower way, so these tests compare the filters with the program: with the
// calls that are linked into it, however rare, and with those of a traced run, which include the C library's.

// notInABroker lists the linked functions that make refused calls, and why a broker never reaches those.
var notInABroker = map[string]string{
	"syscall.forkAndExecInChild1": "only the options of syscall.SysProcAttr need them, and a service starts no process",
	"syscall.Fchown":              "only a command that root runs on the broker's files changes their owner",
}

// kernelNames has the calls that Go's constants name differently.
var kernelNames = map[string]string{"fstatat": "newfstatat", "setittimer": "setitimer"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// toolOutput runs a tool, or skips the test if that is missing.
func toolOutput(t *testing.T, tool string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		t.Skipf("%s is not installed", tool)
	}
	out, err := exec.CommandContext(t.Context(), tool, args...).Output()
	must(t, err)
	return string(out)
}

// unitValues returns the values of a directive of the unit.
func unitValues(t *testing.T, directive string) (values []string) {
	for line := range strings.Lines(text(t, "streambus.service")) {
		if value, ok := strings.CutPrefix(line, directive+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// unitSyscalls returns the calls that the unit allows, with the groups of the installed systemd.
func unitSyscalls(t *testing.T) map[string]bool {
	groups, group := map[string][]string{}, ""
	for line := range strings.SplitSeq(toolOutput(t, "systemd-analyze", "syscall-filter"), "\n") {
		if strings.HasPrefix(line, " ") {
			groups[group] = append(groups[group], strings.TrimSpace(line))
		} else {
			group = line
		}
	}
	allowed := map[string]bool{}
	var set func(names []string, allow bool)
	set = func(names []string, allow bool) {
		for _, name := range names {
			allowed[name] = allow
			set(groups[name], allow)
		}
	}
	for _, value := range unitValues(t, "SystemCallFilter") {
		names, denied := strings.CutPrefix(value, "~")
		set(strings.Fields(names), !denied)
	}
	return allowed
}

func syscallFilters(t *testing.T) map[string]map[string]bool {
	return map[string]map[string]bool{"streambus.service": unitSyscalls(t), "seccomp.json": seccompSyscalls(t)}
}

var (
	syscallConstant = regexp.MustCompile(`\b_?SYS_(\w+)`)
	moduleVersion   = regexp.MustCompile(`@[^/]+`)
)

// linkedSyscalls returns the system calls of a program's functions. It reads the source line of each instruction, so it finds only
// calls that a constant such as SYS_MINCORE names, and none that is inlined into a file without one.
func linkedSyscalls(t *testing.T, program string) map[string][]string {
	file, err := elf.Open(program)
	must(t, err)
	defer file.Close()
	lineTable, err := file.Section(".gopclntab").Data()
	must(t, err)
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lineTable, file.Section(".text").Addr))
	must(t, err)

	// With -trimpath, a file's name begins with its package's import path.
	dirs := map[string]string{}
	for line := range strings.Lines(toolOutput(t, "go", "list", "-tags=iouring", "-deps", "-f={{.ImportPath}} {{.Dir}}", "../broker/cmd/streambus")) {
		importPath, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		dirs[importPath], dirs[moduleVersion.ReplaceAllString(dir, "")] = dir, dir
	}
	sources := map[string][]string{}
	for name := range table.Files {
		// Generated files do not exist.
		source, _ := os.ReadFile(filepath.Join(dirs[moduleVersion.ReplaceAllString(path.Dir(name), "")], path.Base(name)))
		if strings.Contains(string(source), "SYS_") {
			sources[name] = strings.Split(string(source), "\n")
		}
	}
	calls := map[string][]string{}
	for _, f := range table.Funcs {
		if name, _, _ := table.PCToLine(f.Entry); sources[name] == nil {
			continue
		}
		lines := map[string]bool{}
		for pc := f.Entry; pc < f.End; pc++ {
			if name, n, _ := table.PCToLine(pc); n > 0 && n <= len(sources[name]) {
				lines[sources[name][n-1]] = true
			}
		}
		for line := range lines {
			for _, match := range syscallConstant.FindAllStringSubmatch(line, -1) {
				call := strings.ToLower(match[1])
				calls[f.Name] = append(calls[f.Name], cmp.Or(kernelNames[call], call))
			}
		}
	}
	return calls
}

func TestFiltersAllowLinkedSyscalls(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	linked := linkedSyscalls(t, testenv.Program(t, "streambus"))
	all := slices.Concat(slices.Collect(maps.Values(linked))...)
	// These come from the runtime's assembly, a library and this module.
	for _, known := range []string{"futex", "fdatasync", "mincore"} {
		if !slices.Contains(all, known) {
			t.Errorf("the analysis has missed %s", known)
		}
	}
	for filter, allowed := range syscallFilters(t) {
		for function, calls := range linked {
			for _, call := range calls {
				if !allowed[call] && notInABroker[function] == "" {
					t.Errorf("%s refuses %s, which %s calls", filter, call, function)
				}
			}
		}
	}
}

var tracedCall = regexp.MustCompile(`(?m)^\d+ +([a-z]\w+)\((AF_\w+)?`)

// traceBroker returns the system calls of a broker that starts, serves some commands, and stops.
func traceBroker(t *testing.T, dir, io string, commands ...string) string {
	program, trace := testenv.Program(t, "streambus"), filepath.Join(t.TempDir(), "trace")
	broker := child.Broker(program, dir, "listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=http://127.0.0.1:0",
		"web.listeners=http://127.0.0.1:0", "log.reserve.bytes=0", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1")
	// With -D the broker is the child, and gets the signals.
	p := launch.Run(t, exec.Command("strace", slices.Concat([]string{"-D", "-f", "-s0", "-o", trace}, broker.Args, []string{"--io", io})...))
	must(t, p.AwaitReady(t.Context()))
	for _, line := range commands {
		cmd := exec.CommandContext(t.Context(), program, append(strings.Fields(line), "--bootstrap-server", p.Listeners())...)
		cmd.Stdin = strings.NewReader(strings.Repeat(strings.Repeat("x", 500_000)+"\n", 6))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%.1000s", line, err, out)
		}
	}
	must(t, p.Shutdown())
	testenv.Eventually(t, "strace has written the exit", func() bool { return strings.Contains(text(t, trace), "exit_group(") })
	return text(t, trace)
}

func TestFiltersAllowTracedSyscalls(t *testing.T) {
	t.Parallel()
	toolOutput(t, "strace", "-V")
	dir, filters := t.TempDir(), syscallFilters(t)
	produce, consume := "topic produce orders", "topic consume orders --from start --exit-at-end"
	trace := traceBroker(t, dir, "auto", "topic create orders --config segment.bytes=1048576", produce, consume) +
		traceBroker(t, dir, "sync", consume+" --group billing", produce, "topic trim orders --before 6 --yes", "cluster", "topic delete orders --yes")
	calls, families := map[string]bool{}, strings.Fields(unitValues(t, "RestrictAddressFamilies")[0])
	for _, match := range tracedCall.FindAllStringSubmatch(trace, -1) {
		// An old strace does not know the names of new calls, which the other test finds.
		calls[match[1]] = !strings.HasPrefix(match[1], "syscall_")
		if family := match[2]; family != "" && !slices.Contains(families, family) {
			t.Errorf("streambus.service refuses sockets of %s", family)
		}
	}
	if !calls["accept4"] || !calls["fdatasync"] {
		t.Errorf("the trace has only %v", calls)
	}
	for filter, allowed := range filters {
		for call, named := range calls {
			if named && !allowed[call] {
				t.Errorf("%s refuses %s", filter, call)
			}
		}
	}
}
