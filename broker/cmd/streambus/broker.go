package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/failpoint"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/tempdir"
	"golang.org/x/sys/unix"
)

// defaultDataDir is where a standalone broker keeps its data if no setting names a directory.
const defaultDataDir = "streambus-data"

// errNoDataDir is a usage error. A cluster has no default, because a member that started from another working directory
// would come back without its replicas.
var errNoDataDir = errors.New("no data directory specified, and only a standalone broker has a default: " +
	"pass --data-dir ./data, set log.dirs, or pass --dev for a temporary one")

// brokerOptions holds the flags of the broker command.
type brokerOptions struct {
	settings
	waitForConfig bool
	io            string
	port          uint16
	imagePort     uint16 // port, if the container can publish it; see imageListeners
	nodes         int
	level         slog.Level

	stdout, stderr io.Writer // neither blocks
}

func brokerCommand() *cobra.Command {
	var o brokerOptions
	c := &cobra.Command{
		Use:   "broker",
		Short: "Run a broker",
		Long: `Run a broker. On SIGTERM or SIGINT it stops accepting requests, completes those in flight, flushes, and exits with 0.
A second SIGINT stops it immediately.

A standalone broker keeps its data in ./` + defaultDataDir + `, unless --data-dir or log.dirs names a directory. A cluster
member, and --nodes, must be given one.

With --dev it uses a temporary data directory unless one is named, starts with small files, lets groups form without
delay, and accepts any replication factor. When it is ready it prints its address on standard output, so a script can
pass --port 0 and read that line. Records are flushed as in production.

Settings have Kafka's names; "streambus config docs" lists them. In order of precedence, a value comes from: a dynamic
setting ("streambus config set"), --set, the environment (STREAMBUS_NUM_PARTITIONS), the --config file, the variables of
Kafka's images (KAFKA_CFG_NUM_PARTITIONS, KAFKA_NUM_PARTITIONS), --dev, the default. An unknown variable is reported and
ignored, but a misspelled STREAMBUS_ setting fails the startup.`,
		Example: `  streambus broker
  streambus broker --dev
  streambus broker --data-dir ./data --port 19092 --set num.partitions=3
  streambus broker --data-dir ./data --nodes 3              # a local three-broker cluster: 9092, 9192 and 9292
  streambus broker --config /etc/streambus/streambus.yaml
  streambus broker --config server.properties --insecure    # accept plaintext connections from other hosts`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o.stdout, o.stderr = guardOutput(c.Root())
			err := o.run(c.Flags().Changed)
			if err != nil && !errors.Is(err, errNoDataDir) && !errors.Is(err, errUsage) {
				return failure{err}
			}
			return err
		},
	}
	o.flags(c)
	f := c.Flags()
	f.BoolVar(&o.dev, "dev", false, "use settings for development and tests, and print the address on standard output when ready")
	f.Uint16Var(&o.port, "port", 9092,
		"listen for plaintext clients on this `PORT` of 127.0.0.1, or with --insecure in the image of all interfaces; 0 picks a free one")
	f.BoolVar(&o.insecure, "insecure", false,
		"allow listeners without TLS or authentication on non-loopback addresses (or set "+config.InsecureVariable+"=true)")
	f.BoolVar(&o.waitForConfig, "wait-for-config", false,
		"wait until the --config file exists, for a container whose published port is known only after it starts")
	f.StringVar(&o.io, "io", "",
		"disk I/O backend: `auto`, uring, sync or buffered (the setting disk.io; auto uses io_uring if the kernel allows it)")
	f.IntVar(&o.nodes, "nodes", 1,
		"run a local cluster of `N` brokers, each in a subdirectory of the data directory, with ports 100 apart")
	f.TextVar(&o.level, "log-level", slog.LevelInfo, "log level: debug, info, warn or error (the setting log.level changes it without a restart)")
	return c
}

// guardOutput keeps the readers of standard output and standard error from stopping this process, also when it prints
// its final error.
func guardOutput(root *cobra.Command) (stdout, stderr io.Writer) {
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // a terminal sends SIGHUP when it closes; a running broker reloads on it
	stdout, stderr = &logWriter{to: os.Stdout}, &logWriter{to: terminalLog{os.Stderr}}
	root.SetErr(stderr)
	stdlog.SetOutput(stderr) // the default of libraries, such as net/http
	return stdout, stderr
}

// run runs a broker, or a local cluster, until a signal arrives. given reports whether a flag is on the command line.
func (o *brokerOptions) run(given func(flag string) bool) (err error) {
	if err := o.applyFlags(given); err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(o.stderr, &slog.HandlerOptions{Level: o.level}))
	ctx, stop := untilSignal(log)
	defer stop()
	if o.waitForConfig {
		if err := awaitFile(ctx, o.file, log); ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
	}
	temporary, err := o.complete()
	if err != nil {
		return err
	}
	if temporary != nil {
		for _, dir := range temporary.Swept {
			log.Info("removed the temporary data of a broker that was killed", "dir", dir)
		}
		log.Info("the data directory is temporary, and is deleted when the broker stops; --data-dir keeps the data")
		defer func() { err = errors.Join(err, temporary.Remove()) }()
	}
	if given("nodes") {
		return runNodes(ctx, o, log)
	}
	return runBroker(ctx, o, log)
}

// applyFlags turns the flags that stand for settings into settings, and reads the variable for --insecure.
func (o *brokerOptions) applyFlags(given func(flag string) bool) (err error) {
	if value := os.Getenv(config.InsecureVariable); value != "" && !given("insecure") {
		if o.insecure, err = strconv.ParseBool(value); err != nil {
			return fmt.Errorf("%w: %s = %q: it must be true or false", config.ErrInvalid, config.InsecureVariable, value)
		}
	}
	if o.io != "" {
		o.set = append(o.set, "disk.io="+o.io)
	}
	if given("port") {
		if slices.ContainsFunc(o.set, func(kv string) bool { return strings.HasPrefix(kv, "listeners=") }) {
			return fmt.Errorf("%w: --port and --set listeners both choose the address: pass one of them", errUsage)
		}
		if o.insecure && config.InImage(os.Environ()) && o.port != 0 && !given("nodes") {
			o.imagePort = o.port
		} else {
			o.set = append(o.set, fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", o.port))
		}
	}
	if given("port") && o.port == 0 { // several such brokers run side by side
		o.set = slices.Insert(o.set, 0, "http.listeners=http://127.0.0.1:0", "web.listeners=http://127.0.0.1:0")
	}
	if o.waitForConfig && o.file == "" {
		return fmt.Errorf("%w: --wait-for-config needs --config FILE", errUsage)
	}
	return nil
}

// complete chooses the data directory and the listener if the configuration leaves them open.
func (o *brokerOptions) complete() (temporary *tempdir.Dir, err error) {
	cfg, invalid := o.load()
	if invalid != nil {
		return nil, nil // reported later: the settings of --nodes are valid only for its brokers
	}
	o.set = append(o.set, imageListeners(cfg, os.Environ(), o.insecure, o.imagePort)...)
	if cfg.DataDir() == "" && o.dev {
		temporary, err = tempdir.Create("", "streambus-dev-")
		if err == nil {
			o.dataDir = filepath.Join(temporary.Path, "data")
		}
		return temporary, err
	}
	if config.InImage(os.Environ()) {
		o.dataDir = cmp.Or(o.dataDir, composeDataDir(cfg.DataDir(), os.Getenv, holdsBroker, disk.OS{}.IsMountPoint))
	}
	return nil, nil
}

// announce prints the bootstrap addresses for a script, with --dev.
func (o *brokerOptions) announce(addresses string) {
	if o.dev {
		fmt.Fprintln(o.stdout, addresses)
	}
}

// loadWithDataDir loads the configuration, with the default data directory if it names none.
func (o *brokerOptions) loadWithDataDir(log *slog.Logger) (*config.Config, error) {
	cfg, err := o.load()
	if err != nil || cfg.DataDir() != "" {
		return cfg, err
	}
	if len(cfg.Servers()) > 0 {
		return nil, errNoDataDir
	}
	dir, err := filepath.Abs(defaultDataDir)
	if err != nil {
		return nil, fmt.Errorf("locate the default data directory: %w; pass --data-dir", err)
	}
	log.Info("using the default data directory; --data-dir chooses another", "data_dir", dir)
	o.dataDir = defaultDataDir // relative, because log.dirs is a list and the working directory may contain a comma
	return o.load()
}

func runBroker(ctx context.Context, o *brokerOptions, log *slog.Logger) error {
	cfg, err := o.loadWithDataDir(log)
	if err != nil {
		return err
	}
	if n := nodesIn(cfg.DataDir()); n > 0 && !holdsBroker(cfg.DataDir()) {
		return fmt.Errorf("%w: %s holds the data of %d brokers: pass --nodes %d, or choose another directory",
			config.ErrInvalid, cfg.DataDir(), n, n)
	}
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	for _, note := range cfg.Notes {
		log.Info(note)
	}
	if keys := noEffectKeys(cfg); len(keys) > 0 {
		log.Info("some settings are accepted but have no effect; `streambus config check FILE` explains why", "settings",
			strings.Join(keys, ", "))
	}
	points, err := failpoint.Inherited(os.Getenv(config.FailpointsVariable))
	if err != nil {
		return err
	}
	hangups := make(chan os.Signal, 1) // buffers a SIGHUP that arrives during recovery
	signal.Notify(hangups, syscall.SIGHUP)
	b, err := broker.New(ctx, broker.Options{Config: cfg, Insecure: o.insecure, Logger: log, Failpoints: points, OwnsProcess: true})
	if err != nil && ctx.Err() != nil && errors.Is(err, context.Canceled) {
		log.Info("broker stopped during startup")
		return nil
	}
	if err != nil {
		return withDataDirHint(err, cfg.DataDir())
	}
	if warning := containerLoopbackWarning(os.Getpid(), cfg, o.insecure); warning != "" {
		log.Warn(warning)
	}
	defer linkDataDir(cfg.DataDir(), log)()
	notifySystemd(log, daemon.SdNotifyReady)
	o.announce(b.Addr().String())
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
	case errors.Is(err, syscall.EROFS) && os.Getenv("INVOCATION_ID") != "": // set by systemd
		return fmt.Errorf("%w; under systemd, the data directory %s must be in the unit's ReadWritePaths=", err, dir)
	case errors.Is(err, fs.ErrPermission) && !namesFile(err): // of io_uring or a privileged port
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; the data directory %s must be writable for this user: choose another with --data-dir, or change its owner", err, dir)
	case disk.SyncFailed(err): // ENOSPC too: a thin volume can be full under a file system that has free space
		return fmt.Errorf("%w; the disk of %s failed a write: check the kernel log (dmesg), the device and its free space, then restart", err, dir)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w; startup must write a checkpoint: free some space on the disk of %s and restart", err, dir)
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EEXIST):
		return fmt.Errorf("%w; the data directory %s must be a directory: choose another with --data-dir", err, dir)
	}
	return err
}

func namesFile(err error) bool {
	return errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError))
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
