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

// errNoDataDir is a usage error.
var errNoDataDir = errors.New("no data directory specified: pass --data-dir ./data, or set log.dirs")

func brokerCommand() *cobra.Command {
	var s settings
	var insecure bool
	var io string
	var nodes int
	level := slog.LevelInfo
	c := &cobra.Command{
		Use:   "broker --data-dir DIR",
		Short: "Run a broker",
		Long: `Run a broker on a data directory. On SIGTERM or SIGINT it stops accepting requests, completes those in flight, flushes,
and exits with 0. A second SIGINT stops it immediately.

Settings have Kafka's names; "streambus config docs" lists them. In order of precedence, a value comes from: a dynamic
setting ("streambus config set"), --set, the environment (STREAMBUS_NUM_PARTITIONS), the --config file, the default. An
unknown STREAMBUS_ variable is ignored with a warning, unless it is a misspelled setting, which fails the startup.`,
		Example: `  streambus broker --data-dir ./data
  streambus broker --data-dir ./data --set listeners=PLAINTEXT://127.0.0.1:19092 --set num.partitions=3
  streambus broker --data-dir ./data --nodes 3              # a local three-broker cluster: 9092, 9192 and 9292
  streambus broker --config /etc/streambus/streambus.yaml
  streambus broker --config server.properties --insecure    # accept plaintext connections from other hosts`,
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
	c.Flags().BoolVar(&insecure, "insecure", false, "allow listeners without TLS or authentication on non-loopback addresses")
	c.Flags().StringVar(&io, "io", "",
		"disk I/O backend: `auto`, uring or sync (the setting disk.io; auto uses io_uring if the kernel allows it)")
	c.Flags().IntVar(&nodes, "nodes", 1,
		"run a local cluster of `N` brokers, each in a subdirectory of the data directory, with ports 100 apart")
	c.Flags().TextVar(&level, "log-level", level, "log level: debug, info, warn or error")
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
		return fmt.Errorf("%w: %s holds the data of %d brokers: pass --nodes %d, or choose another directory",
			config.ErrInvalid, cfg.DataDir(), n, n)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	if keys := noEffectKeys(cfg); len(keys) > 0 {
		log.Info("some settings are accepted but have no effect; `streambus config check FILE` explains why", "settings",
			strings.Join(keys, ", "))
	}
	points, err := failpoint.Inherited(os.Getenv(config.FailpointsVariable))
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(log)
	defer stop()
	hangups := make(chan os.Signal, 1) // buffers a SIGHUP that arrives during recovery
	signal.Notify(hangups, syscall.SIGHUP)
	b, err := broker.New(ctx, broker.Options{Config: cfg, Insecure: insecure, Logger: log, Failpoints: points})
	if err != nil && ctx.Err() != nil && errors.Is(err, context.Canceled) {
		log.Info("broker stopped during startup")
		return nil
	}
	if err != nil {
		return withDataDirHint(err, cfg.DataDir())
	}
	if warning := containerLoopbackWarning(os.Getpid(), cfg); warning != "" {
		log.Warn(warning)
	}
	notifySystemd(log, daemon.SdNotifyReady)
	defer reloadOnHangup(b, log, hangups)()
	err = b.Run(ctx)
	notifySystemd(log, daemon.SdNotifyStopping)
	err = joinDistinct(err, b.Close())
	if err == nil {
		log.Info("broker has stopped")
	}
	return err
}

// joinDistinct is errors.Join without duplicates: a disk failure stops every component with the same error.
func joinDistinct(errs ...error) error {
	var all []error
	for len(errs) > 0 {
		err := errs[0]
		errs = errs[1:]
		// excludes fmt.Errorf, which adds text
		if joined, ok := err.(interface{ Unwrap() []error }); ok && err.Error() == errors.Join(joined.Unwrap()...).Error() {
			errs = slices.Concat(joined.Unwrap(), errs)
		} else if err != nil && !slices.ContainsFunc(all, func(e error) bool { return e.Error() == err.Error() }) {
			all = append(all, err)
		}
	}
	return errors.Join(all...)
}

// notifySystemd reports the broker's state through sd_notify(3). It does nothing outside a unit of Type=notify.
func notifySystemd(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("systemd notification failed", "state", state, "err", err)
	}
}

// withDataDirHint adds advice to an error about an unusable data directory.
func withDataDirHint(err error, dir string) error {
	switch {
	case errors.Is(err, config.ErrInvalid): // concerns a file named by a setting, not the data directory
	case errors.Is(err, engine.ErrLocked):
		return fmt.Errorf("%w; stop that process, or choose another directory with --data-dir: two brokers cannot share one", err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; cannot create %s: choose another directory with --data-dir", err, dir)
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; the data directory %s must be writable for this user: choose another with --data-dir, or change its owner", err, dir)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w; startup must write a checkpoint: free some space on the disk of %s and restart", err, dir)
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EEXIST):
		return fmt.Errorf("%w; the data directory %s must be a directory: choose another with --data-dir", err, dir)
	}
	return err
}

// reloadOnHangup reloads the broker's certificates on each SIGHUP until the caller calls end. Closing a terminal also
// sends SIGHUP, and so does not stop the broker.
func reloadOnHangup(b *broker.Broker, log *slog.Logger, hangups chan os.Signal) (end func()) {
	exited := make(chan struct{})
	go func() { // exits when end closes hangups
		defer close(exited)
		for range hangups {
			var now unix.Timespec // lets systemd distinguish this reload from an earlier one
			if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) == nil {
				notifySystemd(log, fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, now.Nano()/1000))
			}
			b.Reload()
			notifySystemd(log, daemon.SdNotifyReady)
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-exited
	}
}

// untilSignal returns a context that the first SIGTERM or SIGINT cancels. A second SIGINT exits the process.
func untilSignal(log *slog.Logger) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	done := make(chan struct{})
	exited := make(chan struct{})
	go func() { // exits when stop closes done
		defer close(exited)
		first := true
		for {
			select {
			case sig := <-signals:
				if !first && sig == syscall.SIGINT {
					os.Exit(exitInterrupted)
				}
				if first {
					log.Info("shutting down: completing in-flight requests and flushing; interrupt again to stop immediately", "signal", sig)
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
