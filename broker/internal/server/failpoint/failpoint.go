// Package failpoint lets the broker's parent process inject faults: a slow or full disk, or a skewed clock. It serves
// loadscript's fault.slow_disk, fault.disk_full and fault.clock_skew. The parent decides what to inject and when, and
// disk.Failpoints implements the disk faults. The skew applies to the clock that the broker uses for timestamps,
// validation and expiration. It does not affect timeouts and measurements, which use the monotonic clock, or the
// informational timestamps in the metadata.
//
// Failpoints are disabled unless STREAMBUS_FAILPOINTS names an inherited file descriptor, one end of a socketpair. So
// only the parent can inject a fault: there is no path or port for others to open. Each request is one line of at most
// MaxLine bytes, and gets one response line, in order:
//
//	ID delay=DURATION full=BOOL skew=DURATION   request: replaces the active fault ("17 delay=200ms full=false skew=-5s")
//	ID ok slowed=N refused=N misled=N           success, with totals since startup: delayed writes and flushes,
//	                                            space allocations rejected by the disk or the broker, and skewed clock reads
//	ID error MESSAGE                            nothing changed; ID is 0 if it could not be parsed
//
// The parent chooses ID. DURATION has Go's syntax: delay is at most MaxDelay, and skew at most MaxSkew in either
// direction. The broker waits for a valid first request before it opens the data directory, so a fault can stay active
// across a kill and restart. When the parent closes its end or dies, all faults are cleared.
package failpoint

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine/disk"
)

// Request limits.
const (
	MaxLine  = 256 // bytes, including the newline
	MaxDelay = time.Hour
	MaxSkew  = 10 * 365 * 24 * time.Hour
)

// Fault is a set of injected faults. The zero value injects none.
type Fault struct {
	disk.Fault
	Skew time.Duration // how far the clock is ahead
}

// Timeouts for reading the first request and for writing a response.
const (
	firstRequestTimeout = 10 * time.Second
	writeTimeout        = 10 * time.Second
)

// Inherited returns the connection to the parent whose descriptor number is value, or nil if value is empty. Call it
// once. An invalid value yields a config.ErrInvalid, and the broker must then not start, because the requested faults
// would be silently missing.
func Inherited(value string) (net.Conn, error) {
	if value == "" {
		return nil, nil
	}
	invalid := func(err error) error {
		return fmt.Errorf("%w: %s=%s: %w; only fault-injection tools such as loadscript should set this variable: unset it",
			config.ErrInvalid, config.FailpointsVariable, value, err)
	}
	fd, err := strconv.ParseUint(value, 10, 31)
	if err != nil || fd < 3 {
		return nil, invalid(errors.New("must be a file descriptor number of at least 3"))
	}
	name, err := syscall.Getsockname(int(fd)) // check before taking ownership: the descriptor could be anything
	if err != nil {
		return nil, invalid(fmt.Errorf("descriptor %d is not a socket: %w", fd, err))
	}
	if _, ok := name.(*syscall.SockaddrUnix); !ok {
		return nil, invalid(fmt.Errorf("descriptor %d is not a Unix socket, and only the parent process may inject faults", fd))
	}
	f := os.NewFile(uintptr(fd), "failpoints")
	defer func() { _ = f.Close() }() // FileConn duplicates the descriptor
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, invalid(err)
	}
	return conn, nil
}

// Points are a broker's failpoints. Close them when the disk is closed.
type Points struct {
	disk           disk.Failpoints
	conn           net.Conn
	log            *slog.Logger
	wg             sync.WaitGroup
	closed         atomic.Bool // Close was called
	skew           atomic.Int64
	misled         atomic.Int64
	brokerRefusals atomic.Pointer[func() int64]
}

// Serve waits for the first request, applies it, and serves further requests in the background. It owns conn, even
// after an error.
func Serve(conn net.Conn, log *slog.Logger) (*Points, error) {
	p := &Points{conn: conn, log: log}
	log.Warn("FAILPOINTS ARE ON: the parent process can inject disk and clock faults; use this broker only for tests",
		"enabled_by", config.FailpointsVariable)
	lines := bufio.NewScanner(conn)
	lines.Buffer(make([]byte, 0, MaxLine), MaxLine)
	_ = conn.SetReadDeadline(time.Now().Add(firstRequestTimeout)) // the read reports any error
	if err := p.first(lines); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("failpoints (%s): first request from the parent process: %w", config.FailpointsVariable, err)
	}
	_ = conn.SetReadDeadline(time.Time{})
	p.wg.Go(func() { p.serve(lines) })
	return p, nil
}

func (p *Points) first(lines *bufio.Scanner) error {
	if !lines.Scan() {
		return scanError(lines)
	}
	invalid, err := p.handle(lines.Text())
	return errors.Join(invalid, err)
}

// scanError returns the reason why Scan failed.
func scanError(lines *bufio.Scanner) error {
	if err := lines.Err(); err != nil {
		return err
	}
	return errors.New("connection closed by the parent")
}

func (p *Points) serve(lines *bufio.Scanner) {
	defer func() { _ = p.conn.Close() }()
	for lines.Scan() {
		if _, err := p.handle(lines.Text()); err != nil {
			p.disconnected(err)
			return
		}
	}
	p.disconnected(scanError(lines))
}

// disconnected clears all faults, since the parent no longer can.
func (p *Points) disconnected(cause error) {
	p.set(Fault{})
	if !p.closed.Load() {
		p.log.Warn("FAILPOINT: lost the connection to the parent process; all faults cleared", "err", cause)
	}
}

// handle applies a request and writes the response. invalid is an error in the request, and err a connection error.
func (p *Points) handle(line string) (invalid, err error) {
	id, f, invalid := Parse(line)
	var reply string
	if invalid != nil {
		p.log.Warn("FAILPOINT: invalid request ignored", "err", invalid)
		reply = fmt.Sprintf("%d error %v\n", id, invalid)
	} else {
		if p.set(f) {
			p.logFault(f)
		}
		slowed, refused := p.disk.Counts()
		if more := p.brokerRefusals.Load(); more != nil {
			refused += (*more)()
		}
		reply = fmt.Sprintf("%d ok slowed=%d refused=%d misled=%d\n", id, slowed, refused, p.misled.Load())
	}
	_ = p.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // the write reports any error
	_, err = p.conn.Write([]byte(reply))
	return invalid, err
}

// set replaces the active fault and reports whether it changed.
func (p *Points) set(f Fault) (changed bool) {
	skewed := p.skew.Swap(int64(f.Skew)) != int64(f.Skew)
	return p.disk.Set(f.Fault) || skewed
}

func (p *Points) logFault(f Fault) {
	if f == (Fault{}) {
		p.log.Warn("FAILPOINT: faults cleared")
		return
	}
	p.log.Warn("FAILPOINT: fault injected", "disk_delay", f.Delay, "disk_full", f.Full, "clock_skew", f.Skew)
}

// Parse parses a request. id is 0 if it cannot be parsed.
func Parse(line string) (id uint64, f Fault, err error) {
	fields := strings.Split(line, " ")
	if id, err = strconv.ParseUint(fields[0], 10, 64); err != nil {
		return 0, f, fmt.Errorf("%q does not begin with a request ID", line)
	}
	if len(fields) != 4 {
		return id, f, fmt.Errorf("%q: want ID delay=DURATION full=BOOL skew=DURATION", line)
	}
	delay, ok := strings.CutPrefix(fields[1], "delay=")
	if f.Delay, err = time.ParseDuration(delay); !ok || err != nil || f.Delay < 0 || f.Delay > MaxDelay {
		return id, Fault{}, fmt.Errorf("%q: want delay= and a duration from 0s to %s", fields[1], MaxDelay)
	}
	switch fields[2] {
	case "full=true":
		f.Full = true
	case "full=false":
	default:
		return id, Fault{}, fmt.Errorf("%q: want full=true or full=false", fields[2])
	}
	skew, ok := strings.CutPrefix(fields[3], "skew=")
	if f.Skew, err = time.ParseDuration(skew); !ok || err != nil || f.Skew.Abs() > MaxSkew {
		return id, Fault{}, fmt.Errorf("%q: want skew= and a duration from -%s to %s", fields[3], MaxSkew, MaxSkew)
	}
	return id, f, nil
}

// Disk returns the fault layer for the broker's disk, or nil if p is nil.
func (p *Points) Disk() *disk.Failpoints {
	if p == nil {
		return nil
	}
	return &p.disk
}

// Now returns the broker's skewed wall-clock time. It has no monotonic reading, so differences include the skew.
func (p *Points) Now() time.Time {
	skew := time.Duration(p.skew.Load())
	if skew != 0 {
		p.misled.Add(1)
	}
	return time.Now().Round(0).Add(skew)
}

// CountRefusals adds to "refused" the allocations that the broker rejected itself because the disk reported no free
// space. Another goroutine calls count until Close.
func (p *Points) CountRefusals(count func() int64) { p.brokerRefusals.Store(&count) }

// Close stops serving and clears all faults. It waits for the request in progress.
func (p *Points) Close() error {
	p.closed.Store(true)
	err := p.conn.Close()
	p.wg.Wait()
	if errors.Is(err, net.ErrClosed) { // the parent disconnected first
		return nil
	}
	return err
}
