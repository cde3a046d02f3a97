package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

func restoreCommand() *cobra.Command {
	o := restore.Options{Now: time.Now, FS: disk.OS{}, Parallel: bucketParallelism}
	var flags backupFlags
	var f format
	c := &cobra.Command{
		Use: "restore URL --data-dir DIR", Short: "Restore a cluster from its bucket", Args: cobra.ExactArgs(1),
		Long: `Restore a cluster from its bucket alone: records, committed offsets, topic and dynamic settings, users, ACLs, quotas and
schemas. The result is the data directory of one broker. Start the other brokers with empty directories, and the topics get
their replication factors back. Only compacted topics are downloaded, and they must fit on this disk; the brokers read all
other records from the bucket.

Each partition returns as of its last upload before the backup. Open transactions are gone, and committed offsets beyond a
partition's end are lowered to it. The brokers' configuration files and certificates are not in the bucket, except for
the settings that decide what is kept. Brokers that still have a data directory of the old cluster cannot join.

The restored broker takes over the bucket, and the old cluster, if it still runs, becomes detached. So the command refuses
while the last backup is less than three backup intervals old. With --read-only it changes nothing in the bucket, and neither
will the restored broker: use that for drills, and to recover a deleted topic while the cluster runs.

A backup with missing or corrupt objects is refused, unless you pass --allow-missing. Consumers then get a storage error at
the offsets of such an object, and must seek past it. A compacted topic lacks its updates, so older values can return. A
partition without its manifest starts empty, and its other objects are deleted after remote.backup.retention.ms.

DIR must be new or empty. The command verifies it before it exits; if it is interrupted, run it again. When root runs it,
the files belong to the owner of DIR or, if DIR is new, of its parent.

` + bucketHelp,
		Example: `  streambus restore s3://backups/prod --data-dir /var/lib/streambus
  streambus restore s3://backups/prod --data-dir ./drill --read-only --at 2h`,
	}
	run := flags.run(func(ctx context.Context, c *cobra.Command, s bucket.Store, where bucket.Location, at time.Time) error {
		report, done := progressTo(c)
		o.Store, o.At, o.Progress = s, at, report
		o.Logger = slog.New(slog.NewTextHandler(terminalLog{c.ErrOrStderr()}, &slog.HandlerOptions{Level: slog.LevelWarn}))
		r, err := restore.Run(ctx, o)
		done()
		if err != nil {
			return err
		}
		if err := printRows(c, f, r.Topics()); err != nil {
			return err
		}
		printNextSteps(c.ErrOrStderr(), r, o, where, flags.credentials)
		return nil
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case o.Dir == "":
			return fmt.Errorf("%w: --data-dir must name a new or empty directory", errUsage)
		case o.ReadOnly && o.Force:
			return fmt.Errorf("%w: --force takes over the bucket, and --read-only leaves it alone; pass only one", errUsage)
		}
		keepOwner(messages(c), o.Dir)
		return run(c, args)
	}
	flags.add(c)
	c.Flags().StringVar(&o.Dir, "data-dir", "", "the data directory `DIR` to create")
	c.Flags().BoolVar(&o.ReadOnly, "read-only", false, "leave the bucket to its owner; the restored broker is detached")
	c.Flags().BoolVar(&o.Force, "force", false, "take over the bucket even if its owner seems to be running")
	c.Flags().BoolVar(&o.AllowMissing, "allow-missing", false, "accept the loss of the records in missing or corrupt objects")
	c.Flags().Var(&f, "format", "output format: text or json")
	return c
}

func printNextSteps(out io.Writer, r *restore.Result, o restore.Options, where bucket.Location, credentials string) {
	w := columns.Fit(out)
	fmt.Fprintf(w, "\nRestored cluster %s as of %s, and verified %s.\n", r.Image.ClusterID, r.AsOf().Format(timeLayout), o.Dir)
	if e := r.Earlier; e != nil {
		fmt.Fprintf(w, "That continues an earlier restore, made at %s, of the data as of %s.\n", e.At.Format(timeLayout),
			e.Data.Format(timeLayout))
		if n := len(e.Skipped); n > 0 {
			fmt.Fprintf(w, "It lacks what the cluster before had added in %s. For that data, restore with --at %s.\n",
				text.Plural(n, "later backup"), e.Skipped[n-1].At().Format(timeLayout))
		}
	}
	for _, d := range r.Missing {
		fmt.Fprintf(w, "Lost %v\n", d)
	}
	if r.Lowered > 0 {
		fmt.Fprintf(w, "Lowered %s to the end of a partition.\n", text.Plural(r.Lowered, "committed offset"))
	}
	for _, key := range slices.Sorted(maps.Keys(r.Pinned)) {
		fmt.Fprintf(w, "%s=%s was in the old brokers' configuration, and now overrides that of the new ones.\n", key, r.Pinned[key])
	}
	if o.ReadOnly {
		fmt.Fprintln(w, "The broker will be detached: it reads the bucket, and changes nothing in it.")
	} else {
		fmt.Fprintf(w, "No backup is deleted for the next %.0f hours, so you can still restore another one.\n", backup.ClaimGrace.Hours())
	}
	start := fmt.Sprintf("streambus broker --data-dir %s --set %s", quoteShell(o.Dir), quoteShell("remote.storage.url="+where.String()))
	if credentials != string(bucket.EnvCredentials) {
		start += " --set remote.storage.credentials=" + credentials
	}
	for _, setting := range r.Static {
		start += " --set " + quoteShell(setting)
	}
	fmt.Fprintln(w, "\nStart the broker, with your old listener, TLS and authorization settings, and then restart its clients:")
	fmt.Fprintf(out, "  %s\n", start) // not wrapped, so that it can be copied
	if n := r.Brokers(); n > 1 && !o.ReadOnly {
		fmt.Fprintf(w, "\nThe cluster had %d brokers. Start all of them with their old cluster settings: one on this directory, and the others "+
			"on empty ones. The topics then get their replication factors back, and the replicas are balanced. Writes with "+
			"acks=all fail until a partition has min.insync.replicas again. A standalone broker accepts them with its one replica.\n", n)
	}
}

// quoteShell returns s as one word of a POSIX shell.
func quoteShell(s string) string {
	if !strings.ContainsAny(s, " \t\n\"'`\\$&|;<>()[]{}*?!#~") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
