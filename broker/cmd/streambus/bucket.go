package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

func bucketCommand() *cobra.Command {
	r := &remote{}
	var wait bool
	var except []string
	c := parent("bucket", "Show upload lag and backup age; verify or claim a bucket", `Show the state of tiered storage: the age of the last backup, each topic's bytes in the bucket, and its upload lag.

The lag is the acknowledged records that are not in the bucket, and how long the oldest of them has waited. It normally
stays below remote.upload.interval.ms. A restore loses about the lag plus the backup's age. The command names an open
transaction that holds records back, and a topic setting that excludes them. --wait skips the topics with
remote.storage.enable=false. It fails at once if remote.log.copy.disable holds records back, unless --except names the topic.

The connection flags are those of `+"`streambus cluster`"+`. The cluster must be StreamBus.`, claimCommand(r), verifyBucketCommand(r))
	c.Example = "  streambus bucket\n  streambus bucket --wait\n  streambus bucket --format json | jq -e '.warnings == []'"
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
		if len(except) > 0 && !wait {
			return fmt.Errorf("%w: --except needs --wait", errUsage)
		}
		if wait {
			last := time.Now()
			if err := a.AwaitBackupExcept(ctx, func(b admin.Bucket) {
				if time.Since(last) >= 10*time.Second {
					last = time.Now()
					fmt.Fprintf(messages(c), "waiting for a complete backup; %d bytes are not uploaded yet. %s\n", b.LagBytes,
						strings.Join(b.Warnings, " "))
				}
			}, except...); err != nil {
				return err
			}
		}
		return printBucket(ctx, c, a, r.format)
	})
	c.Flags().BoolVar(&wait, "wait", false, "first wait until a backup holds all records and committed offsets; stop the clients for that")
	c.Flags().StringSliceVar(&except, "except", nil, "with --wait: `TOPICS` whose records need no backup")
	r.flags(c)
	return c
}

func printBucket(ctx context.Context, c *cobra.Command, a *admin.Client, f format) error {
	b, err := a.Bucket(ctx)
	out := columns.Fit(c.OutOrStdout())
	switch {
	case err != nil:
		return err
	case f.json:
		return printJSON(c.OutOrStdout(), b)
	case b.State == status.Off:
		return errors.New("the cluster has no bucket, and so no backups; set remote.storage.url on all brokers")
	case b.LastBackup.IsZero():
		fmt.Fprintf(out, "Bucket %s: no backup yet.\n\n", b.URL)
	default:
		fmt.Fprintf(out, "Bucket %s: the last backup is %v old (%s).\n\n", b.URL,
			time.Duration(b.BackupAgeSeconds)*time.Second, b.LastBackup.Format(timeLayout))
	}
	for _, w := range slices.Concat(b.Warnings, b.Exclusions) {
		fmt.Fprintf(out, "%s\n\n", w)
	}
	return printRows(c, f, b.Topics)
}

func claimCommand(r *remote) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "claim", Short: "Make a detached cluster the owner of its bucket", Args: cobra.NoArgs,
		Long: `Make a detached cluster the owner of its bucket, so that it uploads, backs up and collects garbage again.

Only one cluster writes to a bucket: the one that wrote the last backup. A cluster is detached if it was restored with
--read-only, if it finds a later backup by a restore or a copy of itself, or if its backups have disappeared. It keeps
serving, but its disks keep all records. After a claim, the leaders upload again whatever the bucket lacks and they still have.

A claim detaches the previous owner. What only that cluster has uploaded is deleted after remote.backup.retention.ms.
The claim is refused while that cluster still writes backups, if this one's last backup has expired, or if an object that
this one needs is missing. --force overrides all three; stop the other cluster first, or its garbage collection may delete
this one's objects until it notices the claim. The bucket of another cluster ID is always refused: restore it instead, or
choose another prefix.`,
		Example: "  streambus bucket claim",
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
		if b, err := a.Bucket(ctx); err != nil {
			return err
		} else if b.State != status.Detached {
			fmt.Fprintln(messages(c), "the cluster is not detached, so there is nothing to claim")
			return printBucket(ctx, c, a, r.format)
		} else if err := r.confirm(c, "take %s from any other cluster that uses it", b.URL); err != nil {
			return err
		}
		if err := a.ClaimBucket(ctx, force, func() { fmt.Fprintln(messages(c), "still checking the bucket") }); err != nil {
			return err
		}
		return printBucket(ctx, c, a, r.format)
	})
	c.Flags().BoolVar(&force, "force", false, "claim even from a running owner, or with missing objects")
	r.yesFlag(c)
	return c
}

// timeLayout prints a backup's time so that --at selects it.
const timeLayout = "2006-01-02T15:04:05.000Z07:00"

// bucketParallelism is the number of partitions that a command works on at a time.
const bucketParallelism = 32

const bucketHelp = `URL is the brokers' remote.storage.url. The keys for S3 come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, unless
--credentials names another source, as remote.storage.credentials does. TIME is like 2026-03-01T12:00:00Z, or an age like 90m.`

// backupFlags select a backup in a bucket.
type backupFlags struct{ credentials, at string }

func (f *backupFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.credentials, "credentials", string(bucket.EnvCredentials), "`SOURCE` of the keys for S3: env, file or role")
	c.Flags().StringVar(&f.at, "at", "", "use the last backup up to this `TIME` (default: the last of all)")
}

// run returns a command body that opens the bucket in the first argument. SIGINT and SIGTERM cancel body's context.
func (f *backupFlags) run(body func(ctx context.Context, c *cobra.Command, s bucket.Store, where bucket.Location, at time.Time) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		where, err := bucket.Parse(args[0])
		if err != nil {
			return fmt.Errorf("%w: URL: %w", errUsage, err)
		}
		var at time.Time
		if age, err := time.ParseDuration(f.at); err == nil {
			at = time.Now().Add(-age.Abs())
		} else if at, err = time.Parse(time.RFC3339, f.at); err != nil && f.at != "" {
			return fmt.Errorf("%w: --at %s: must be a time like 2026-03-01T12:00:00Z, or an age like 90m", errUsage, f.at)
		}
		s, err := s3.Open(where, s3.Options{Credentials: bucket.Credentials(f.credentials)})
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		defer s3.Close(s)
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		if err := body(ctx, c, backup.Retrying(s), where, at); err != nil {
			return failure{err}
		}
		return nil
	}
}

// progressTo returns a function that reports slow work: in place on a terminal, and otherwise as occasional lines. done
// erases the report.
func progressTo(c *cobra.Command) (report func(step string, done, total int64), done func()) {
	w, last, shown := c.ErrOrStderr(), time.Now(), false
	interval, before, after := 10*time.Second, "", "\n"
	if columns.ANSI(w) > 0 {
		interval, before, after = 250*time.Millisecond, "\r\x1b[K", ""
	}
	report = func(step string, done, total int64) {
		if time.Since(last) >= interval && total > 0 {
			last, shown = time.Now(), true
			fmt.Fprintf(w, "%s%s: %d%% of %d MiB%s", before, step, min(done*100/total, 100), total>>20, after)
		}
	}
	return report, func() {
		if shown {
			fmt.Fprint(w, before)
		}
	}
}

// bucketReport is the output of bucket verify.
type bucketReport struct {
	Cluster      string          `json:"cluster"`
	Backups      int             `json:"backups"`
	Oldest       time.Time       `json:"oldest"`
	Newest       time.Time       `json:"newest"`
	Verified     time.Time       `json:"verified"`
	Topics       int             `json:"topics"`
	Objects      int64           `json:"objects"`
	Bytes        int64           `json:"bytes"`
	OtherObjects int64           `json:"other_objects"`
	OtherBytes   int64           `json:"other_bytes"`
	Defects      []bucketFinding `json:"defects"`
	Unknown      []string        `json:"unknown"`
}

type bucketFinding struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
}

func verifyBucketCommand(r *remote) *cobra.Command {
	var flags backupFlags
	var deep bool
	c := &cobra.Command{
		Use: "verify URL", Short: "Check that a backup can be restored", Args: cobra.ExactArgs(1),
		Long: `Check that a backup can be restored: that its manifests are intact, and that every object they list exists, has the
right size and is not archived. --deep also downloads the objects and checks every byte. The command reads the bucket
directly, needs no broker, and changes nothing. It also lists objects that StreamBus did not write, which garbage collection
leaves alone.

` + bucketHelp + `

Exit codes: 0 the backup is complete, 1 it is not, or the bucket cannot be read.`,
		Example: "  streambus bucket verify s3://backups/prod\n  streambus bucket verify /mnt/nfs/prod --deep --at 12h",
	}
	c.RunE = flags.run(func(ctx context.Context, c *cobra.Command, s bucket.Store, _ bucket.Location, at time.Time) error {
		report, done := progressTo(c)
		v, err := verifyBucket(ctx, at, backup.Verifier{Store: s, Deep: func(meta.TierKey) bool { return deep }, Parallel: bucketParallelism,
			Archived: true, Progress: func(done, total int64) { report("verifying", done, total) }})
		done()
		if err != nil {
			return err
		}
		if err := v.print(c, r.format); err != nil || len(v.Defects) == 0 {
			return err
		}
		return fmt.Errorf("%s missing, corrupt or archived; recover them from the store's own versions, or try an earlier backup with --at",
			text.Plural(len(v.Defects), "object"))
	})
	c.PreRunE = func(c *cobra.Command, _ []string) (err error) {
		c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
			if f.Changed && f.Name != "format" {
				err = fmt.Errorf("%w: --%s: verify reads the bucket directly, and connects to no broker", errUsage, f.Name)
			}
		})
		return err
	}
	flags.add(c)
	c.Flags().BoolVar(&deep, "deep", false, "download every object and verify its checksums")
	return c
}

func verifyBucket(ctx context.Context, at time.Time, v backup.Verifier) (*bucketReport, error) {
	listed, err := backup.List(ctx, v.Store)
	if err != nil {
		return nil, err
	}
	id, err := backup.Choose(listed, at)
	if err != nil {
		return nil, err
	}
	b, err := backup.Read(ctx, v.Store, id)
	if err != nil {
		return nil, err
	}
	r, err := v.Verify(ctx, b.Image)
	if err != nil {
		return nil, err
	}
	out := &bucketReport{b.Image.ClusterID.String(), len(listed), listed[0].At(), listed[len(listed)-1].At(), id.At(),
		b.Image.Topics.Len(), r.Objects, r.Bytes, r.OtherObjects, r.OtherBytes, []bucketFinding{}, append([]string{}, r.Unknown...)}
	for _, d := range r.Defects {
		out.Defects = append(out.Defects, bucketFinding{d.Object, d.Err.Error()})
	}
	return out, nil
}

func (r *bucketReport) print(c *cobra.Command, f format) error {
	out := columns.Fit(c.OutOrStdout())
	if f.json {
		return printJSON(c.OutOrStdout(), r)
	}
	fmt.Fprintf(out, "Cluster %s: %s, from %s to %s.\n", r.Cluster, text.Plural(r.Backups, "backup"),
		r.Oldest.Format(timeLayout), r.Newest.Format(timeLayout))
	fmt.Fprintf(out, "The backup of %s has %s, in %s with %s.\n", r.Verified.Format(timeLayout),
		text.Plural(r.Topics, "topic"), text.Plural(int(r.Objects), "object"), humanize.Bytes(r.Bytes))
	fmt.Fprintf(out, "Other backups and garbage take %s with %s.\n\n", text.Plural(int(r.OtherObjects), "object"), humanize.Bytes(r.OtherBytes))
	findings := r.Defects
	for _, name := range r.Unknown {
		findings = append(findings, bucketFinding{name, "not written by StreamBus; harmless"})
	}
	if len(findings) > 0 {
		if err := printRows(c, f, findings); err != nil {
			return err
		}
	}
	if len(r.Defects) == 0 {
		fmt.Fprintln(out, "The backup is complete.")
	}
	return nil
}
