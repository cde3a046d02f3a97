package measure

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/prometheus/procfs"

	"github.com/streambus/streambus/internal/cputime"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// HostFacts describes this machine. Unknown fields are left empty.
func HostFacts() report.Host {
	h := report.Host{OS: runtime.GOOS, Arch: runtime.GOARCH, Cores: runtime.NumCPU(), Go: runtime.Version()}
	h.Name, _ = os.Hostname()
	h.Kernel, h.CPU, h.Memory = machine()
	if limit := UsableCores(); limit < float64(h.Cores) {
		h.CPULimit = limit
	}
	return h
}

// process measures the resource usage of a local process between samples.
type process struct {
	pid         int
	proc        *procfs.Proc // nil if the process does not exist
	last        time.Time    // time of the last sample; zero if it failed
	cpu         float64      // seconds
	read, write uint64       // bytes
	called      uint64       // bytes passed to write(2), including sockets
}

// usage is a process's resource usage over an interval. Unknown values are -1.
type usage struct {
	cpu                 float64 // cores
	rss                 int64   // bytes
	diskRead, diskWrite float64 // bytes per second
	fds                 int64
}

// sample returns the usage since the last sample. The first sample of a PID, as after a broker restart, has no rates.
func (p *process) sample(pid int) usage {
	u := usage{cpu: -1, rss: -1, diskRead: -1, diskWrite: -1, fds: -1}
	now := time.Now()
	width := now.Sub(p.last).Seconds()
	fresh := pid != p.pid || p.last.IsZero() || width <= 0
	if fresh {
		p.pid, p.proc = pid, nil
		if proc, err := procfs.NewProc(pid); err == nil {
			p.proc = &proc
		}
	}
	p.last = time.Time{} // until this sample succeeds
	if p.proc == nil {
		if pid == os.Getpid() { // without procfs, only our own CPU time is available
			cpu := cputime.Used().Seconds()
			if !fresh {
				u.cpu = (cpu - p.cpu) / width
			}
			p.cpu, p.last = cpu, now
		}
		return u
	}
	st, err := p.proc.Stat()
	if err != nil {
		return u
	}
	p.last = now
	cpu := st.CPUTime()
	u.rss = int64(st.ResidentMemory())
	if !fresh {
		u.cpu = (cpu - p.cpu) / width
	}
	p.cpu = cpu
	if pid == os.Getpid() {
		return u // the report has no I/O figures for the generator
	}
	if io, err := p.proc.IO(); err == nil {
		if !fresh {
			u.diskRead = float64(io.ReadBytes-p.read) / width
			u.diskWrite = float64(diskWrites(io.WriteBytes-p.write, io.WChar-p.called)) / width
		}
		p.read, p.write, p.called = io.ReadBytes, io.WriteBytes, io.WChar
	}
	if n, err := p.proc.FileDescriptorsLen(); err == nil {
		u.fds = int64(n)
	}
	return u
}

// diskWrites estimates the bytes that a process wrote to disk. A kernel with large folios charges write_bytes for a
// whole folio, up to 2 MiB, for each small write that dirties it. The bytes passed to write(2) are then the tighter
// bound, although they include sockets.
func diskWrites(charged, called uint64) uint64 { return min(charged, called) }

// gcPauses returns the total stop-the-world time of this process.
func gcPauses() time.Duration {
	var st debug.GCStats
	debug.ReadGCStats(&st)
	return st.PauseTotal
}
