package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/coordination"
	"github.com/streambus/streambus/broker/internal/recovery/metalog"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/inspect/show"
	"github.com/streambus/streambus/engine/repair"
	"github.com/streambus/streambus/internal/text"
)

func logCommand() *cobra.Command {
	c := parent("log", "Dump, verify and repair the files of a data directory", `Dump, verify and repair the files of a data directory. These commands read the files directly, without a broker. repair
requires a stopped broker; dump and verify --online also work while it runs.`, logDump(), logVerify(), logRepair())
	c.Example = `  streambus log verify /var/lib/streambus
  streambus log dump --records /var/lib/streambus/orders-0 | head`
	return c
}

const findingsHelp = `
A finding is a row of kind damage (corruption) or note, with the file, the byte range [lo, hi), the affected offsets
[first, next) and a description. A note describes what a crash can leave behind, and says so if a loss of
acknowledged records would look the same. JSON output has one object per line.`

func logDump() *cobra.Command {
	var o inspect.Options
	var f format
	var from int64
	c := &cobra.Command{
		Use: "dump PATH...", Short: "Print the contents of log files", Args: cobra.MinimumNArgs(1),
		Long: `Print the contents of log files. PATH is a data directory, a partition directory (orders-0), a file in either, a .log object
from a bucket, or an Apache Kafka segment. Each line begins with its kind of row; a line that begins with # names the
columns. An empty column is "-", times are UTC, and "at" is a byte position. Keys and values are quoted as in Go, with \x20
for a space. In JSON, times are milliseconds, and bytes that are not UTF-8 are {"base64": "..."}. The records of
__cluster_metadata-0 contain SCRAM credentials: do not share them.
` + findingsHelp,
		Example: `  streambus log dump /var/lib/streambus/orders-0/00000000000000000000.log
  streambus log dump --values --from 4711 --max 3 /var/lib/streambus/orders-0
  streambus log dump --format json /var/lib/streambus/checkpoint | jq 'select(.kind=="log") | {name, start, end}'`,
		RunE: func(c *cobra.Command, args []string) error {
			if from < 0 || o.Max < 0 {
				return fmt.Errorf("%w: --from and --max must not be negative", errUsage)
			}
			o.From, o.Records = batch.Offset(from), o.Records || o.Values
			corrupt, err := inspectPaths(c, args, o, f, nil)
			return failOnCorruption(corrupt, err, "")
		},
	}
	c.Flags().BoolVar(&o.Records, "records", false, "also print a row for each record")
	c.Flags().BoolVar(&o.Values, "values", false, "also print keys, values and headers; implies --records")
	c.Flags().Int64Var(&from, "from", 0, "skip records below this `OFFSET`")
	c.Flags().Int64Var(&o.Max, "max", 0, "maximum number of rows per file; 0 means no limit")
	c.Flags().BoolVar(&o.Compacted, "compacted", false, "treat the logs as compacted, so that offset gaps are not corruption")
	c.Flags().Var(&f, "format", "output format: text or json")
	return c
}

func logVerify() *cobra.Command {
	var o inspect.Options
	var f format
	var online bool
	c := &cobra.Command{
		Use: "verify DIR...", Short: "Check every byte and list any corruption", Args: cobra.MinimumNArgs(1),
		Long: `Check every byte and list any corruption. The checks cover CRCs, offset continuity, seals, indexes, the frames of the commit
log (the write-ahead log), and the checkpoint. DIR is a data directory, a partition directory, or an Apache Kafka partition
directory, in which only the .log files are checked. Nothing is modified.

Rows of kind plan say what the next start does with each log that it does not simply keep: replay, adopt, discard,
set aside, remove, offline or refuse. The start follows the same plan. An offline log or a refused start counts as
corruption.

Two faults are undetectable. A last frame of the commit log that was flushed and then lost looks unfinished, unless a mark
follows it. And no checksum covers the leader epochs of batches above the checkpoint, or in a segment that awaits its seal.

Stop the broker first, or pass --online, which rereads apparent corruption because the broker may be writing it.
` + findingsHelp + `

Exit codes: 0 no corruption, 1 corruption found, 75 the data directory is in use.`,
		Example: "  streambus log verify /var/lib/streambus\n  streambus log verify /var/lib/kafka/orders-0",
		RunE: func(c *cobra.Command, args []string) error {
			o.Verify, o.Plan, o.Online = true, !online, online
			unlock, err := lockAll(c, args, online)
			if err != nil {
				return failure{err}
			}
			defer unlock()
			corrupt, err := inspectPaths(c, args, o, f, show.NewProgress(c.ErrOrStderr()))
			return failOnCorruption(corrupt, err,
				"`streambus log repair` rebuilds checkpoints and indexes, and salvages a corrupt commit log; a running broker repairs "+
					"records from another replica or the bucket; only without either, restore the files from a backup")
		},
	}
	c.Flags().BoolVar(&o.Compacted, "compacted", false, "treat the logs as compacted, so that offset gaps are not corruption")
	c.Flags().BoolVar(&online, "online", false, "verify while a broker is running")
	c.Flags().Var(&f, "format", "output format: text or json")
	return c
}

func logRepair() *cobra.Command {
	var f format
	var dry, allowDeleted, newMetadata, newQuorum, restored bool
	var giveUp []string
	c := &cobra.Command{
		Use: "repair DIR", Short: "Repair what can be repaired safely, and print each step", Args: cobra.ExactArgs(1),
		Long: `Repair what can be repaired safely, and print each step:

  - Corrupt derived files (indexes, seals, recap snapshots) are renamed to NAME.damaged. The next startup rebuilds them.
  - A partition directory that was renamed, or whose log.meta is missing or corrupt, gets its identity from the checkpoint.
  - A missing or corrupt checkpoint is restored from its copy. Without one, the command names the partitions that could
    serve deleted records again, and stops. --allow-deleted-records then rebuilds the checkpoint from the logs.
  - A commit log with corrupt or lost frames is salvaged: every intact record in it and in the segments is kept, and the
    corrupt bytes are copied to set-aside/. Records that existed only in those bytes are lost, unless a backup has
    them. A cluster member fetches them from the other replicas.

Records are never modified. A corrupt .log file is listed on stderr. A running broker repairs it from another replica or the
bucket; without either, restore that file from a backup. --dry-run also prints what the next start would do without the repair,
as log verify does.

A partition whose directory is missing stays offline until the directory is restored. Without a backup, --give-up recreates
it empty, at its old end offset. If a partition is offline because its newest records are damaged or missing, --give-up ends it
at the damage instead, and copies the rest to set-aside/.

If the metadata log (__cluster_metadata-0) is lost without a backup, --new-metadata rebuilds the topics from their
directories. Topic settings, quotas, users and the cluster ID are lost, and retention deletes nothing until you set it again.

If a majority of the quorum voters is permanently lost, disks included, the cluster cannot elect a controller. --new-quorum
makes this broker the only voter, and lists the partitions that it cannot lead without data loss. Run it on the broker that
stopped last, and start that broker as usual. The others then join it, the lost ones with empty data directories. Start
surviving brokers only while this one runs: otherwise enough of them could form the old quorum, and the two sides would
diverge (split brain).

After you restore a standalone broker's directory from a backup or a snapshot, run --restored before you start the broker. That
start aborts the open transactions and fences the transactional producers, which could otherwise commit a transaction whose
records the backup lacks. A salvage and --give-up do that too.

The broker must be stopped. Exit codes: 0 no corruption remains, 1 corruption remains, 75 the data directory is in use.`,
		Example: "  streambus log repair /var/lib/streambus --dry-run\n  streambus log repair /var/lib/streambus",
		RunE: func(c *cobra.Command, args []string) error {
			if dry && (newMetadata || newQuorum || len(giveUp) > 0) {
				return fmt.Errorf("%w: --give-up, --new-metadata and --new-quorum do not support --dry-run", errUsage)
			}
			if restored && (dry || newMetadata || newQuorum || len(giveUp) > 0) {
				return fmt.Errorf("%w: run --restored by itself", errUsage)
			}
			if allowDeleted && (restored || newMetadata || newQuorum) {
				return fmt.Errorf("%w: --restored, --new-metadata and --new-quorum do not support --allow-deleted-records", errUsage)
			}
			keepOwner(messages(c), args[0])
			if restored {
				if err := markRestored(c, args[0], f); err != nil {
					return failure{err}
				}
				return nil
			}
			if newQuorum {
				if err := runRecovery(c, args[0], f, broker.ForceNewQuorum); err != nil {
					return failure{err}
				}
				fmt.Fprintln(messages(c),
					"this broker is the only quorum voter from its next start; the listed partitions stay offline until a broker with a complete replica (column ELIGIBLE-LEADERS) returns, or until `streambus cluster elect --unclean`")
				return nil
			}
			if newMetadata {
				if err := runRecovery(c, args[0], f, broker.RebuildMetadata); err != nil {
					return failure{err}
				}
				return nil
			}
			if err := repairDataDir(c, args[0], f, dry, allowDeleted, giveUp); err != nil {
				return failure{err}
			}
			return nil
		},
	}
	c.Flags().BoolVar(&dry, "dry-run", false, "print the steps without applying them")
	c.Flags().BoolVar(&allowDeleted, "allow-deleted-records", false,
		"rebuild a checkpoint that has no usable copy, although partitions may serve deleted records again")
	c.Flags().BoolVar(&newMetadata, "new-metadata", false,
		"rebuild a lost metadata log from the partition directories; repairs nothing else")
	c.Flags().BoolVar(&newQuorum, "new-quorum", false,
		"unsafe recovery: make this broker the only voter after a majority of voters is lost; repairs nothing else")
	c.Flags().BoolVar(&restored, "restored", false,
		"mark the directory as restored from a backup, so that the next start fences transactional producers; repairs nothing else")
	c.Flags().StringSliceVar(&giveUp, "give-up", nil,
		"bring the offline `PARTITION` (orders-0) back without its missing directory or its damaged end")
	c.Flags().Var(&f, "format", "output format: text or json")
	return c
}

// inspectPaths dumps or verifies paths and returns the number of corrupt ranges. bar may be nil.
func inspectPaths(c *cobra.Command, paths []string, o inspect.Options, f format, bar *show.Progress) (corrupt int, err error) {
	out := bufio.NewWriterSize(c.OutOrStdout(), 64<<10)
	printer := show.New(f.json, out)
	if bar != nil {
		o.Progress = bar.Callback()
		defer bar.Clear()
	}
	var errs []error
	for _, p := range paths {
		if err := inspectPath(p, o, printer); errors.Is(err, syscall.EPIPE) {
			return 0, nil // the reader closed the pipe
		} else if err != nil {
			errs = append(errs, explainFile(err))
		}
	}
	if err := out.Flush(); err != nil && !errors.Is(err, syscall.EPIPE) {
		errs = append(errs, err)
	}
	corrupt, notes := printer.Found()
	if o.Verify && len(errs) < len(paths) { // if every path failed, "0 corrupt" would mislead
		fmt.Fprintf(messages(c), "%d corrupt, %d notes\n", corrupt, notes)
	}
	return corrupt, errors.Join(errs...)
}

func inspectPath(name string, o inspect.Options, sink inspect.Sink) error {
	name, err := filepath.Abs(name)
	if err != nil {
		return err
	}
	fsys := inspect.ReadOnly(disk.OS{})
	if !o.Verify {
		return inspect.Path(fsys, name, o, sink)
	}
	segments := kafkaSegments(name)
	if segments == nil {
		return inspect.Path(fsys, name, o, sink)
	}
	o.Compacted = true // Kafka's files do not record the cleanup policy
	for _, s := range segments {
		if err := inspect.File(fsys, s, o, sink); err != nil {
			return err
		}
	}
	return nil
}

// kafkaSegments lists the segments of an Apache Kafka partition directory. It returns nil for any other path.
func kafkaSegments(dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // a file or a missing path; inspect.Path reports the error
	}
	var segments []string
	kafka := false
	for _, e := range entries {
		switch {
		case e.Name() == "log.meta", e.Name() == "checkpoint":
			return nil
		case e.Name() == "partition.metadata", e.Name() == "leader-epoch-checkpoint":
			kafka = true
		case strings.HasSuffix(e.Name(), ".log"):
			segments = append(segments, filepath.Join(dir, e.Name()))
		}
	}
	if !kafka {
		return nil
	}
	slices.Sort(segments)
	return segments
}

func explainFile(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run this command as the broker's user", err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; check the path (a running broker may also have just deleted the file)", err)
	}
	return err
}

func failOnCorruption(corrupt int, err error, advice string) error {
	if corrupt > 0 {
		found := fmt.Sprintf("corrupt ranges found: %d", corrupt)
		if advice != "" {
			found += "; " + advice
		}
		err = errors.Join(err, errors.New(found))
	}
	if err == nil || errors.Is(err, errUsage) {
		return err
	}
	return failure{err}
}

// lockAll locks the data directories among paths, so that no broker starts while they are read. It skips a lock that
// fails for any reason other than a running broker, as on a read-only backup.
func lockAll(c *cobra.Command, paths []string, online bool) (unlock func(), err error) {
	var held []io.Closer
	unlock = func() {
		for _, h := range held {
			_ = h.Close() // the process is about to exit
		}
	}
	if online {
		return unlock, nil
	}
	for _, p := range paths {
		for _, dir := range []string{p, filepath.Dir(filepath.Clean(p))} { // p may be a partition directory
			if !exists(dir, ".lock") {
				continue
			}
			h, err := lockDataDir(c, dir)
			if errors.Is(err, disk.ErrLocked) {
				unlock()
				return nil, fmt.Errorf("%w: %w; stop that broker, or pass --online", engine.ErrLocked, err)
			}
			if errors.Is(err, context.Canceled) {
				unlock()
				return nil, err
			}
			if err == nil {
				held = append(held, h)
			}
			break
		}
	}
	return unlock, nil
}

// absDataDir returns the absolute path of a directory, unless it is no data directory.
func absDataDir(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(dir, "commit")); err != nil && !exists(dir, "checkpoint") && !exists(dir, "__cluster_metadata-0") {
		return "", fmt.Errorf("%s is not a data directory: it has no commit log (%w); pass the directory that log.dirs names", dir, err)
	}
	return dir, nil
}

// markRestored implements log repair --restored.
func markRestored(c *cobra.Command, dir string, f format) error {
	dir, err := absDataDir(dir)
	if err != nil {
		return err
	}
	lock, err := lockForRepair(c, dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the lock file holds no data
	if exists(dir, metalog.MemberFileName) {
		return fmt.Errorf("%s belongs to a cluster member; start that broker with an empty directory instead of a backup", dir)
	}
	if err := coordination.MarkRestored(dir); err != nil {
		return explainFile(err)
	}
	return printRows(c, f, []repair.Step{{File: dir, To: "restored", Why: "the next start fences the transactional producers"}})
}

// isInternalLog reports whether a log belongs to one of the broker's own topics, from which users trim no records.
func isInternalLog(name string) bool {
	topic := strings.TrimSuffix(strings.TrimRight(name, "0123456789"), "-")
	return topics.Internal(topic) || topic == topics.MetadataTopic || topic == topics.SchemasTopic
}

// refuseRevival returns an error if a checkpoint that is rebuilt from these logs could bring deleted records back.
func refuseRevival(dir string, logs []string) error {
	logs = slices.DeleteFunc(logs, isInternalLog)
	if len(logs) == 0 {
		return nil
	}
	names := text.Abridge(logs, 20, ", ")
	advice := "To accept that, repeat the command with --allow-deleted-records"
	if exists(dir, metalog.MemberFileName) {
		advice += ". To avoid it, start this broker with an empty directory, if other brokers have in-sync replicas of all its partitions"
	}
	return fmt.Errorf("it has no usable copy, and the logs do not record their start offsets, so these partitions could serve "+
		"deleted records again: %s. %s", names, advice)
}

// repairDataDir implements log repair.
func repairDataDir(c *cobra.Command, dir string, f format, dry, allowDeleted bool, giveUp []string) error {
	dir, err := absDataDir(dir)
	if err != nil {
		return err
	}
	given, err := rebuildCheckpoint(c, dir, dry, allowDeleted)
	if err != nil {
		return err
	}
	given = slices.DeleteFunc(given, func(s repair.Step) bool { return isInternalLog(s.To) })
	more, err := repairLogs(c, dir, dry, giveUp)
	given = append(given, more...)
	if err != nil {
		if len(given) > 0 {
			err = errors.Join(printRows(c, f, given), err)
		}
		return err
	}
	lock, err := lockForRepair(c, dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the lock file holds no data
	bar := show.NewProgress(c.ErrOrStderr())
	var found repair.Findings
	err = inspect.Path(inspect.ReadOnly(disk.OS{}), dir, inspect.Options{Verify: true, Progress: bar.Callback()}, &found)
	bar.Clear()
	if err != nil {
		return explainFile(err)
	}
	steps, left := repair.PlanOf(found.Damage)
	taken := steps
	if !dry {
		taken = nil
		err = repair.Run(disk.OS{}, steps, func(s repair.Step) error {
			taken = append(taken, s)
			return nil
		})
	}
	return errors.Join(printRows(c, f, append(given, taken...)), err, unrepairedError(left, found.More))
}

// lockDataDir locks a data directory, once the writes of a killed broker have completed.
func lockDataDir(c *cobra.Command, dir string) (io.Closer, error) {
	return disk.AwaitLock(c.Context(), disk.OS{}, filepath.Join(dir, ".lock"), func(why error) {
		fmt.Fprintf(messages(c), "Waiting: %v. If this lasts, check the disk.\n", why)
	})
}

func lockForRepair(c *cobra.Command, dir string) (io.Closer, error) {
	lock, err := lockDataDir(c, dir)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%w: %w; stop that broker first", engine.ErrLocked, err)
	}
	return lock, explainFile(err)
}

// repairLogs restores the identity of directories, and then salvages what is still offline.
func repairLogs(c *cobra.Command, dir string, dry bool, giveUp []string) (steps []repair.Step, err error) {
	lock, err := lockForRepair(c, dir)
	if err != nil {
		return nil, err
	}
	repaired, err := engine.RepairLogDirs(disk.OS{}, dir, dry)
	steps = repairSteps(repaired)
	var s *salvage
	if err == nil {
		s, err = planSalvage(c.Context(), dir, giveUp)
	}
	if err == nil && !dry && s.lossy { // Open transactions and consumers may have had the lost records.
		err = coordination.MarkRestored(dir)
	}
	if err = errors.Join(explainFile(err), lock.Close()); err != nil {
		return steps, err
	}
	if dry {
		return slices.Concat(s.plain, steps, s.steps), nil
	}
	more, err := s.run(c.Context())
	return append(steps, more...), err
}

// rebuildCheckpoint rebuilds the checkpoint if it is missing or corrupt.
func rebuildCheckpoint(c *cobra.Command, dir string, dry, allowDeleted bool) ([]repair.Step, error) {
	name := filepath.Join(dir, "checkpoint")
	whole, why := engine.CheckpointIntact(disk.OS{}, dir)
	if whole {
		return nil, nil
	}
	if dry {
		return nil, fmt.Errorf("%s would be rebuilt from its copy or the logs (%w); the remaining steps depend on the result", name, why)
	}
	lock, err := lockForRepair(c, dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = lock.Close() }() // the lock file holds no data
	steps, err := engine.RepairCheckpoint(disk.OS{}, dir, func(logs []string) error {
		if allowDeleted {
			return nil
		}
		return refuseRevival(dir, logs)
	})
	if err != nil {
		return nil, fmt.Errorf("rebuild %s: %w", name, err)
	}
	return repairSteps(steps), nil
}

func repairSteps(taken []engine.RepairStep) (steps []repair.Step) {
	for _, s := range taken {
		steps = append(steps, repair.Step{File: s.Path, To: s.To, Why: s.Why})
	}
	return steps
}

// runRecovery implements log repair --new-metadata and --new-quorum.
func runRecovery[T any](c *cobra.Command, dir string, f format, what func(context.Context, string) ([]T, error)) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "checkpoint")); err != nil {
		return fmt.Errorf("%s has no checkpoint (%w); if it is a data directory, `streambus log repair %s` rebuilds one", dir, err, dir)
	}
	found, err := what(c.Context(), dir)
	if errors.Is(err, engine.ErrLocked) {
		return fmt.Errorf("%w; stop that broker first", err)
	} else if err != nil {
		return err
	}
	return printRows(c, f, found)
}

// unrepairedError describes the corruption that repair cannot fix. It returns nil if there is none.
func unrepairedError(left []inspect.Finding, more bool) error {
	if len(left) == 0 && !more {
		return nil
	}
	var b strings.Builder
	fmt.Fprintf(&b, "corrupt ranges that must be restored from a backup, unless the broker can repair them from another replica or the bucket (%d):", len(left))
	for i, x := range left {
		if i == 20 {
			fmt.Fprintf(&b, "\n  and %d more", len(left)-i)
			break
		}
		where := quotePhrase(x.File)
		if x.Hi > 0 {
			where += fmt.Sprintf(", bytes [%d, %d)", x.Lo, x.Hi)
		}
		fmt.Fprintf(&b, "\n  %s: %s", where, x.What)
	}
	if more {
		fmt.Fprintf(&b, "\n  more than %d findings; run the command again", repair.MaxFindings)
	}
	return errors.New(b.String())
}
