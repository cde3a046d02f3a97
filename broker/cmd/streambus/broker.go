package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/failpoint"
	"github.com/streambus/streambus/engine"
	"golang.org/x/sys/unix"
)

// errNoDataDir is wrong usage.
var errNoDataDir = errors.New("no data directory is given: say where records are to be kept, as in --data-dir ./data (or set log.dirs)")

func brokerCommand() *cobra.Command {
	var s settings
	var insecure bool
	var io string
	var nodes int
	level := slog.LevelInfo
	c := &cobra.Command{
		Use:   "broker --data-dir DIR",
		Short: "Run a broker",
		Long: `Run a broker on a data directory until SIGTERM or SIGINT. It then stops taking requests, answers those under way,
flushes, and exits with 0; a second SIGINT stops it at once.

Settings have Kafka's names ("streambus config docs" lists them). A value comes from, the strongest first: --set, the
environment (STREAMBUS_NUM_PARTITIONS), the file given by --config, the default. What "streambus config set" has changed in
the running cluster is stronger than all of these. An unknown STREAMBUS_ variable is ignored with a warning, unless it is
a misspelled setting, which stops the start.`,
		Example: `  streambus broker --data-dir ./data
  streambus broker --data-dir ./data --set listeners=PLAINTEXT://127.0.0.1:19092 --set num.partitions=3
  streambus broker --data-dir ./data --nodes 3              # a cluster of three on this machine: 9092, 9192 and 9292
  streambus broker --config /etc/streambus/streambus.yaml
  streambus broker --config server.properties --insecure    # listen for other machines, in the clear`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if io != "" {
				s.set = append(s.set, "disk.io="+io)
			}
			run := func() error { return runBroker(&s, insecure, level) }
			if c.Flags().Changed("nodes") {
				run = func() error { return runNodes(&s, nodes, insecure, level) }
			}
			err := run()
			if err != nil && !errors.Is(err, errNoDataDir) && !errors.Is(err, errUsage) {
				return failure{err}
			}
			return err
		},
	}
	s.flags(c)
	c.Flags().BoolVar(&insecure, "insecure", false, "listen without TLS or authentication on addresses that other machines can reach")
	c.Flags().StringVar(&io, "io", "", "disk I/O by `auto`, uring or sync (the setting disk.io; auto is io_uring where the kernel allows it)")
	c.Flags().IntVar(&nodes, "nodes", 1, "run a cluster of `N` brokers on this machine, each with a directory in the data directory and ports 100 above the last one's")
	c.Flags().TextVar(&level, "log-level", level, "what is logged: debug, info, warn or error")
	return c
}

func runBroker(s *settings, insecure bool, level slog.Level) error {
	cfg, err := s.load()
	if err != nil {
		return err
	}
	if cfg.DataDir() == "" {
		return errNoDataDir
	}
	if n := nodesIn(cfg.DataDir()); n > 0 && !holdsBroker(cfg.DataDir()) {
		return fmt.Errorf("%w: %s holds the data of %d brokers: say --nodes %d, or choose another directory", config.ErrInvalid, cfg.DataDir(), n, n)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	if keys := idle(cfg); len(keys) > 0 {
		log.Info("some settings are kept and shown, but have no effect here; `streambus config check FILE` says why", "settings", strings.Join(keys, ", "))
	}
	points, err := failpoint.Inherited(os.Getenv(config.FailpointsVariable))
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(log)
	defer stop()
	hangups := make(chan os.Signal, 1) // one that comes during recovery waits here
	signal.Notify(hangups, syscall.SIGHUP)
	b, err := broker.New(ctx, broker.Options{Config: cfg, Insecure: insecure, Logger: log, Failpoints: points})
	if err != nil && ctx.Err() != nil && errors.Is(err, context.Canceled) {
		log.Info("broker has stopped before it was ready")
		return nil
	}
	if err != nil {
		return hint(err, cfg.DataDir())
	}
	if said := outOfReach(os.Getpid(), cfg); said != "" {
		log.Warn(said)
	}
	tellSystemd(log, daemon.SdNotifyReady)
	defer reloading(b, log, hangups)()
	err = b.Run(ctx)
	tellSystemd(log, daemon.SdNotifyStopping)
	err = eachOnce(err, b.Close())
	if err == nil {
		log.Info("broker has stopped")
	}
	return err
}

// eachOnce is errors.Join that leaves out what was said before: a disk that fails ends each part of a broker with the same error.
func eachOnce(errs ...error) error {
	var all []error
	for len(errs) > 0 {
		err := errs[0]
		errs = errs[1:]
		if joined, ok := err.(interface{ Unwrap() []error }); ok && err.Error() == errors.Join(joined.Unwrap()...).Error() { // and not fmt's, which has words of its own
			errs = slices.Concat(joined.Unwrap(), errs)
		} else if err != nil && !slices.ContainsFunc(all, func(e error) bool { return e.Error() == err.Error() }) {
			all = append(all, err)
		}
	}
	return errors.Join(all...)
}

// tellSystemd says what the broker is at to whoever started it as a unit of Type=notify (sd_notify(3)); to nobody where there is no such unit.
func tellSystemd(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("systemd could not be told", "state", state, "err", err)
	}
}

// hint adds what to do about a data directory that cannot be used.
func hint(err error, dir string) error {
	switch {
	case errors.Is(err, config.ErrInvalid): // a file that a setting names, not the data directory
	case errors.Is(err, engine.ErrLocked):
		return fmt.Errorf("%w; stop that process, or choose another directory with --data-dir: two brokers cannot share one", err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; %s cannot be made there: choose another directory with --data-dir", err, dir)
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; the data directory %s must be writable for this user: choose another with --data-dir, or change its owner", err, dir)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w; a start writes a checkpoint before it serves: free some space on the disk of %s, and start again", err, dir)
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EEXIST):
		return fmt.Errorf("%w; the data directory %s must be a directory: choose another with --data-dir", err, dir)
	}
	return err
}

// reloading has the broker read its certificates again at each SIGHUP, until the end that it returns is called. A terminal that is closed sends
// SIGHUP too, and ends nothing.
func reloading(b *broker.Broker, log *slog.Logger, hangups chan os.Signal) (end func()) {
	exited := make(chan struct{})
	go func() { // ends when hangups is closed, which end waits for
		defer close(exited)
		for range hangups {
			var now unix.Timespec // by which systemd tells this reload from an earlier one
			if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) == nil {
				tellSystemd(log, fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, now.Nano()/1000))
			}
			b.Reload()
			tellSystemd(log, daemon.SdNotifyReady)
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-exited
	}
}

// untilSignal gives a context that ends at the first SIGTERM or SIGINT. A second SIGINT ends the process.
func untilSignal(log *slog.Logger) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	done := make(chan struct{})
	exited := make(chan struct{})
	go func() { // ends when stop is called, which waits for it
		defer close(exited)
		first := true
		for {
			select {
			case sig := <-signals:
				if !first && sig == syscall.SIGINT {
					os.Exit(exitInterrupted)
				}
				if first {
					log.Info("stopping: requests under way are answered, then all is flushed; a second interrupt stops at once", "signal", sig)
				}
				first = false
				cancel()
			case <-done:
				return
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		<-exited
		cancel()
	}
}
