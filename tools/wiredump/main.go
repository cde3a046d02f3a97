// Command wiredump decodes the traffic between Kafka clients and brokers, from a capture, from raw bytes or as a proxy.
// It splits streams into frames, matches responses with requests and prints them. Packages wire and engine/batch decode
// the messages, and tools/capture the packets.
//
// The proxy never modifies traffic. Input is untrusted: a frame is buffered as it arrives, up to --max-frame, each
// connection tracks at most 10,000 unanswered requests, and decoding has the limits of package wire.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/tools/capture"
)

// Exit codes.
const (
	exitOK      = 0
	exitProblem = 1
	exitUsage   = 2 // usage error, or an unreadable file
)

func main() {
	signal.Ignore(syscall.SIGPIPE) // for `wiredump … | head`, let the write return EPIPE
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// command is the parsed command line.
type command struct {
	json, all, hex        bool
	maxElements, maxFrame int
	ports                 []uint16
	requests, responses   string
	file                  string
	listen, to, save      string
}

func parse(args []string) (c command, err error) {
	f := flag.NewFlagSet("wiredump", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.BoolVar(&c.json, "json", false, "")
	f.BoolVar(&c.all, "all", false, "")
	f.BoolVar(&c.hex, "hex", false, "")
	f.IntVar(&c.maxElements, "max", 20, "")
	f.IntVar(&c.maxFrame, "max-frame", defaultMaxFrame, "")
	f.StringVar(&c.requests, "requests", "", "")
	f.StringVar(&c.responses, "responses", "", "")
	f.StringVar(&c.listen, "listen", "", "")
	f.StringVar(&c.to, "to", "", "")
	f.StringVar(&c.save, "save", "", "")
	f.Func("port", "", func(s string) error {
		for _, p := range strings.Split(s, ",") {
			n, err := strconv.ParseUint(p, 10, 16)
			if err != nil || n == 0 {
				return errors.New("want ports from 1 to 65535")
			}
			c.ports = append(c.ports, uint16(n))
		}
		return nil
	})
	if err := f.Parse(args); err != nil {
		return c, err
	}
	if f.NArg() > 1 {
		return c, fmt.Errorf("unexpected argument %q: want one FILE, after the flags", f.Arg(1))
	}
	c.file = f.Arg(0)
	return c, c.check()
}

func (c command) check() error {
	ways := 0
	for _, given := range []bool{c.file != "", c.requests != "" || c.responses != "", c.listen != "" || c.to != ""} {
		if given {
			ways++
		}
	}
	switch {
	case ways != 1:
		return errors.New("want a FILE, or --requests and --responses, or --listen and --to")
	case (c.listen == "") != (c.to == ""):
		return errors.New("--listen (the proxy's address) and --to (the broker's) must be used together")
	case c.save != "" && c.listen == "":
		return errors.New("--save requires --listen and --to")
	case c.hex && c.listen != "":
		return errors.New("--hex applies only to files")
	case c.maxElements < 0:
		return errors.New("--max must not be negative")
	case c.maxFrame < minFrame || c.maxFrame > math.MaxInt32:
		return fmt.Errorf("--max-frame %d: want %d to %d bytes", c.maxFrame, minFrame, math.MaxInt32)
	case c.listen != "":
		return errors.Join(checkAddress("--listen", c.listen), checkAddress("--to", c.to))
	}
	return nil
}

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	c, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		if _, err := io.WriteString(stdout, columns.Help(help, columns.Of(stdout))); err != nil {
			return exitUsage
		}
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(columns.Fit(stderr), "wiredump: %v\nTry `wiredump --help`.\n", err)
		return exitUsage
	}
	p := &printer{w: bufio.NewWriterSize(stdout, 64<<10), json: c.json, all: c.all, maxElements: c.maxElements,
		live: c.listen != "" || c.file == "-", width: columns.Of(stdout)}
	switch {
	case c.listen != "":
		err = c.runProxy(ctx, p, stderr)
	case c.file == "":
		err = c.dumpPair(stdin, p)
	default:
		err = c.dumpFile(stdin, p)
	}
	err = errors.Join(err, p.w.Flush())
	switch {
	case errors.Is(err, syscall.EPIPE): // the reader closed the pipe
	case errors.Is(err, capture.ErrFormat):
		fmt.Fprintf(columns.Fit(stderr), "wiredump: %v\n", err)
		return exitProblem
	case err != nil:
		fmt.Fprintf(columns.Fit(stderr), "wiredump: %v\n", err)
		return exitUsage
	}
	if p.problems > 0 {
		return exitProblem
	}
	return exitOK
}

// dumpFile decodes a capture or a client's raw bytes.
func (c command) dumpFile(stdin io.Reader, p *printer) error {
	r, done, err := open(c.file, stdin)
	if err != nil {
		return err
	}
	if c.hex {
		r = newHexReader(r)
	}
	in := bufio.NewReaderSize(r, readSize)
	yes, err := isCapture(in)
	switch {
	case err != nil:
	case yes:
		err = decodeCapture(in, c, p.event)
	default:
		err = decodeStreams(in, nil, c, p.event)
	}
	return errors.Join(err, done())
}

// dumpPair decodes the two directions of one connection.
func (c command) dumpPair(stdin io.Reader, p *printer) error {
	if c.requests == c.responses {
		return errors.New("--requests and --responses must be different files")
	}
	var in [2]io.Reader
	for i, name := range []string{c.requests, c.responses} {
		if name == "" {
			continue
		}
		r, done, err := open(name, stdin)
		if err != nil {
			return err
		}
		defer func() { _ = done() }() // read-only
		in[i] = r
		if c.hex {
			in[i] = newHexReader(r)
		}
	}
	return decodeStreams(in[0], in[1], c, p.event)
}

func (c command) runProxy(ctx context.Context, p *printer, stderr io.Writer) (err error) {
	l, err := net.Listen("tcp", c.listen)
	if err != nil {
		return err
	}
	var one sync.Mutex
	note := func(format string, a ...any) {
		one.Lock()
		defer one.Unlock()
		fmt.Fprintf(columns.Fit(stderr), "wiredump: "+format+"\n", a...)
	}
	x := &proxy{to: c.to, maxFrame: c.maxFrame, logf: note, emit: p.event}
	if c.save != "" {
		f, createErr := os.Create(c.save)
		if createErr != nil {
			return errors.Join(createErr, l.Close())
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		if x.save, err = capture.NewWriter(f); err != nil {
			return errors.Join(err, l.Close())
		}
	}
	note("listening on %s for %s; press Ctrl-C to stop", l.Addr(), c.to)
	return x.serve(ctx, l)
}
