package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/recorder"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const captureLong = `Copies a time range of topics into a file, with keys, headers, tombstones, partitions and timestamps. A script sends
the file with replay(). The command changes nothing on the cluster: it joins no group and commits no offsets, and needs
only the Read ACL on the topics. The file also has each topic's codec, its settings if the ACLs allow DescribeConfigs,
and with --schema-registry its schemas, which a replay needs to translate their IDs for another registry.

--mask replaces personal data by pseudonyms before anything is written. Equal values get equal pseudonyms. A path is
value.FIELD, key, key.FIELD or header.NAME. TOPIC:PATH applies to one topic, PATH=JSON sets a constant, and
PATH=shape keeps the positions of digits, letters and punctuation, as a ZIP code needs.

A masked capture reads the topics up to four times. It fails if a path matches nothing, a record cannot be decoded, or
other fields often repeat the originals, and omits a record with a rare copy. It prints the paths that stay unmasked: read
them, because a renamed field is written. PATH? omits the warning about records that lack the field.

A time is a duration before now (15m) or after it (+5m), now, a date and time (2026-11-27T09:00:00Z, or the local
"2026-11-27 09:00"), or Unix milliseconds. The command waits for a future --to.

The file appears only once it is verified, and only its owner can read it.`

type captureFlags struct {
	// cluster holds the flags that say how to reach the cluster.
	cluster                  scriptFlags
	out, from, to, isolation string
	timeout                  time.Duration
	force                    bool
	mask                     []string
}

func newCapture(stdout, stderr io.Writer) *cobra.Command {
	f := &captureFlags{cluster: scriptFlags{secure: &securityFlags{}, registryFlags: &registryFlags{}}}
	cmd := &cobra.Command{
		Use: "capture TOPIC… [flags]", Short: "Record topics into a file, for replay()", Long: captureLong,
		Example: `  loadscript capture orders --brokers host:9092 --from 15m
  loadscript capture orders payments --brokers host:9092 -o friday.capture \
      --from "2026-11-27 09:00" --to "2026-11-27 10:00"
  loadscript capture orders --command-config prod.properties --from now --to +5m
  loadscript capture orders --brokers host:9092 --mask value.email --mask key \
      --schema-registry http://host:8081`,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), args, stdout, stderr) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.cluster.brokers, "brokers", "", "bootstrap servers, as `host:port,...` (also --bootstrap-server)")
	flags.StringVar(&f.cluster.brokers, "bootstrap-server", "", "the same as --brokers")
	flags.Lookup("bootstrap-server").Hidden = true
	flags.StringVar(&f.cluster.config, "command-config", "", "client properties `file` with brokers, TLS and SASL")
	flags.StringVarP(&f.out, "out", "o", "", "`file` to write (default TOPIC.capture)")
	flags.StringVar(&f.from, "from", "start", "`time` of the first record")
	flags.StringVar(&f.to, "to", "end", "`time` before which the capture ends")
	flags.StringVar(&f.isolation, "isolation", "read_committed", "isolation `level`; read_uncommitted includes aborted and open transactions")
	flags.DurationVar(&f.timeout, "timeout", runner.DefaultPrepare, "give up after this `time` without progress")
	flags.BoolVar(&f.force, "force", false, "replace an existing file")
	flags.StringArrayVar(&f.mask, "mask", nil, "replace the data at this `path` by pseudonyms; can be repeated")
	f.cluster.masking.add(flags)
	f.cluster.registryFlags.add(flags)
	flags.Lookup("schema-registry").Usage = "`URL` of the cluster's schema registry, from which the records' schemas are copied"
	f.cluster.secure.add(flags)
	return cmd
}

func (f *captureFlags) run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	opts, err := f.options(args, time.Now())
	if err != nil {
		return err
	}
	f.cluster.files.outcomes(stderr)
	path := cmp.Or(f.out, opts.Topics[0]+".capture")
	switch info, err := os.Lstat(path); {
	case path == "-" || (err == nil && !info.Mode().IsRegular()):
		return usagef("--out %s: must be a regular file", path)
	case err == nil && !f.force:
		return usagef("%s exists: choose another --out, or pass --force to replace it", path)
	}
	if time.Until(opts.To) > 0 {
		output.Printf(stderr, "waiting until %s\n", opts.To.Format(time.RFC3339))
	}
	index, err := writeCapture(ctx, path, opts, stderr)
	if err == nil {
		printCapture(stdout, path, index)
		return nil
	}
	err = opts.Client.Diagnose(ctx, err)
	failure := &exit{code: plan.ExitInternal, msg: err.Error()}
	switch {
	case ctx.Err() != nil:
		failure = &exit{code: plan.ExitSignal, msg: errSignal.Error()}
	case kclient.IsDenied(err):
		failure = &exit{code: plan.ExitUnreachable, msg: "the cluster denied access: a capture needs the Read ACL on its topics"}
	case errors.Is(err, kclient.ErrUnreachable):
		failure.code = plan.ExitUnreachable
	case errors.Is(err, recorder.ErrNoTopic), errors.Is(err, recorder.ErrMask), errors.Is(err, recorder.ErrRegistry),
		errors.As(err, new(*exit)):
		failure.code = plan.ExitConfig
	}
	failure.msg += "; no file was written"
	return failure
}

func (f *captureFlags) options(args []string, now time.Time) (o recorder.Options, err error) {
	o.Topics = strings.FieldsFunc(strings.Join(args, ","), func(c rune) bool { return c == ',' })
	o.Uncommitted, o.Timeout = f.isolation == "read_uncommitted", f.timeout
	if o.From, err = parseTime("--from", f.from, "start", now); err != nil {
		return o, err
	}
	if o.To, err = parseTime("--to", f.to, "end", now); err != nil {
		return o, err
	}
	if err := f.cluster.readConfig(); err != nil {
		return o, err
	}
	o.Client.Brokers = f.cluster.namedBrokers()
	switch {
	case len(o.Topics) == 0 || len(o.Client.Brokers) == 0:
		return o, usagef("capture needs topics and a cluster: loadscript capture orders --brokers host:9092 --from 15m")
	case !slices.Contains(plan.IsolationChoices, f.isolation):
		return o, usagef("--isolation %s: must be read_committed or read_uncommitted", f.isolation)
	case !o.To.IsZero() && !o.From.Before(o.To):
		return o, usagef("--from %s is not before --to %s: 5m means five minutes ago, and +5m in five minutes", f.from, f.to)
	}
	masking := &f.cluster.masking
	if o.Mask, err = mask.ParseRules(f.mask); err != nil {
		return o, usagef("--mask: %v", err)
	}
	if len(o.Mask) == 0 && (masking.secretFile != "" || masking.skip || len(masking.allowCopies) > 0) {
		return o, usagef("--mask-secret-file, --skip-unmaskable and --allow-copies mask nothing by themselves: " +
			"name the data, as in --mask value.email")
	}
	if err := masking.readSecret(); err != nil {
		return o, err
	}
	if o.Declared, err = capture.ParseDeclarations(masking.readAs, o.Topics); err != nil {
		return o, usagef("%v", err)
	}
	o.Secret, o.SkipUnmaskable, o.AllowCopies = masking.secret, masking.skip, masking.allowCopies
	if o.Registry, err = f.cluster.registry(o.Client.Brokers); err != nil {
		return o, err
	}
	o.Client.Security, err = f.cluster.security(o.Client.Brokers)
	return o, cmp.Or(checkBrokers(o.Client.Brokers), err)
}

// parseTime reads the value of --from or --to. It returns the zero time for the word that means no limit.
func parseTime(flag, value, unlimited string, now time.Time) (time.Time, error) {
	switch value {
	case unlimited:
		return time.Time{}, nil
	case "now":
		return now, nil
	}
	if ms, err := strconv.ParseInt(value, 10, 64); err == nil && len(value) == 13 {
		return time.UnixMilli(ms), nil
	}
	if d, err := units.ParseDuration(strings.TrimLeft(value, "+-")); err == nil {
		if value[0] != '+' {
			d = -d
		}
		return now.Add(d), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(value, " ", "T", 1), now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, usagef("%s %s: want %s, now, a duration such as 15m, or a time such as 2026-11-27T09:00:00Z", flag, value, unlimited)
}

// writeCapture records into a temporary file, reads that back, and only then gives it its name.
func writeCapture(ctx context.Context, path string, opts recorder.Options, stderr io.Writer) (*capture.Index, error) {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial-")
	if err != nil {
		return nil, usagef("--out %s: %v", path, errors.Unwrap(err))
	}
	defer os.Remove(file.Name())
	defer file.Close()
	opts.Progress = datafile.Progress(stderr, "capturing")
	result, err := recorder.Record(ctx, file, opts)
	if err != nil {
		return nil, err
	}
	if result.Unstable > 0 {
		output.Printf(stderr, "loadscript: note: an open transaction hides the last %s of the range; "+
			"capture again once it has ended\n", text.Plural(int(result.Unstable), "offset"))
	}
	for _, note := range result.Notes {
		output.Printf(stderr, "loadscript: note: %s\n", note)
	}
	for _, warning := range result.Warnings {
		output.Printf(stderr, "loadscript: warning: %s\n", warning)
	}
	if result.Records == 0 {
		return nil, usagef("the topics have no records in that range: check --from and --to")
	}
	info, err := file.Stat()
	if err = cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return nil, err
	}
	summary := datafile.Scan(ctx, datafile.Source{File: datafile.NewFile(file.Name(), info)}, datafile.Progress(stderr, "verifying"))
	if summary.Problem != "" {
		return nil, errors.New("the capture " + summary.Problem)
	}
	return summary.Capture, os.Rename(file.Name(), path)
}

func printCapture(w io.Writer, path string, x *capture.Index) {
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	output.Printf(w, "%s: %s from %s to %s\n", path, text.Plural(int(x.Records), "record"), at(x.First), at(x.Last))
	var targets []string
	for _, name := range slices.Sorted(maps.Keys(x.Source.Partitions)) {
		t := cmp.Or(x.Topics[name], &capture.Topic{})
		output.Printf(w, "  %s: %s in %s\n", name, text.Plural(int(t.Records), "record"), text.Plural(int(x.Source.Partitions[name]), "partition"))
		if n := len(x.Metadata[name].Schemas); n > 0 {
			output.Printf(w, "    with %s\n", text.Plural(n, "schema"))
		}
		if t.Records > 0 {
			targets = append(targets, fmt.Sprintf("%q: %q", name, name+"-replay"))
		}
	}
	fmt.Fprintf(w, "to replay it, run a script in its directory with:\n  scenario(\"replay\", replay(%q, to = {%s}))\n",
		filepath.Base(path), strings.Join(targets, ", "))
}
