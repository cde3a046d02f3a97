package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

// mirrorFlags are shared by `mirror` and its subcommands.
type mirrorFlags struct {
	remote
	from       admin.Options
	fromConfig string // --from-command-config
	o          admin.MirrorOptions
	http       string
	progress   mirrorProgress
}

func mirrorCommand() *cobra.Command {
	m := &mirrorFlags{}
	c := &cobra.Command{
		Use:   "mirror --from HOST:PORT",
		Short: "Replicate topics from a running Kafka cluster, at the same offsets",
		Long: `Replicate topics from any Kafka cluster (the source) into this one (the target) until interrupted. Records keep their
offsets, so consumer groups continue exactly where they are. Partitions, settings, log start offsets, committed offsets and
ACLs follow the source. A mirror topic refuses producers until its cutover.

The command may stop at any time: it resumes without losing or repeating a record. Its state is in the target's topic
__streambus_mirror_state. A topic that cannot be mirrored is reported, and does not stop the others. If the source deletes a
topic, the target keeps its copy for at least --keep-deleted.
` + connectionHelp,
		Example: `  streambus mirror --from kafka-1:9092                             # all topics, until interrupted
  streambus mirror --from kafka-1:9092 --topic 'orders-*' --once   # catch up, verify and exit
  streambus mirror verify --from kafka-1:9092                      # compare both clusters
  streambus mirror cutover --from kafka-1:9092 --topic orders      # after its producers have stopped`,
		Args: cobra.NoArgs,
		RunE: m.run(m.follow),
	}
	back := m.backCommand()
	for _, x := range []*cobra.Command{c, back} {
		x.Flags().BoolVar(&m.o.Until, "once", false,
			"exit when caught up with an idle source; the exit code is 0 only if verification passes")
	}
	cutover, switchover := m.cutoverCommand(), m.switchCommand()
	for _, x := range []*cobra.Command{c, switchover} {
		x.Flags().StringVar(&m.http, "http", "", "serve the mirror's /readyz and /metrics at this `HOST:PORT`, without TLS or authentication")
	}
	for _, x := range []*cobra.Command{cutover, switchover} {
		x.Flags().BoolVar(&m.o.Rehearse, "rehearse", false, "mirror and check while the clients still run, and open nothing")
	}
	m.register(c)
	c.AddCommand(m.aclsCommand(), m.verifyCommand(), cutover, switchover, m.reverseCommand(), back)
	return c
}

// follow runs the mirror.
func (m *mirrorFlags) follow(ctx context.Context, c *cobra.Command, target, source *admin.Client) error {
	if m.http != "" {
		stop, err := serveMirror(m.http, &m.o, c.ErrOrStderr())
		if err != nil {
			return err
		}
		defer stop()
	}
	return target.Mirror(ctx, source, m.o)
}

func (m *mirrorFlags) verifyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "verify --from HOST:PORT", Short: "Compare the source with its mirror", Args: cobra.NoArgs,
		Long: `Compare both clusters, print the table, and change nothing. For each partition it compares the log start offset, the end
offset and the last batch, shown as START..END/CHECKSUM. It also compares the settings that decide what a topic keeps or
accepts, the committed offsets, the ACLs and the brokers' limits for clients, and checks that applications are authorized on the
target. For a topic that is cut over, it looks for later writes to the source.

The exit code is 1 if a cutover would be refused, or if a client would see a difference. Lag is a difference, so while the
clients run, use ` + "`streambus mirror cutover --rehearse`" + ` instead.`,
		Example: "  streambus mirror verify --from kafka-1:9092 --topic 'orders-*'",
		RunE: m.run(func(ctx context.Context, c *cobra.Command, target, source *admin.Client) error {
			checks, err := target.VerifyMirror(ctx, source, m.o)
			if m.format.json || len(checks) == 0 {
				return printResult(c, &m.remote, checks, err)
			}
			_, printErr := io.WriteString(c.OutOrStdout(), renderMirrorChecks(checks, columns.Of(c.OutOrStdout())))
			return errors.Join(printErr, err)
		}),
	}
}

func (m *mirrorFlags) cutoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "cutover --from HOST:PORT", Args: cobra.NoArgs,
		Short: "Catch up, verify, and let producers write to the mirror topics",
		Long: `Stop the source's producers and consumers first. The command mirrors until the source has received nothing for 3 seconds,
verifies as ` + "`streambus mirror verify`" + ` does, and prints that table to stderr. If nothing differs, the topics accept producers
from then on, and transactions that the source's producers have left open are aborted. Otherwise no topic is cut over.
After an interruption, the same command finishes the cutover.

Run it with --rehearse before you stop the clients. That mirrors and makes the same checks, but accepts lag and opens nothing.

The schema registry's topic _schemas is cut over only if --topic selects it. Do that last, once the old registry is read-only.

--force needs nothing from the source. It mirrors what the source still delivers within --timeout (a first copy goes on while it
progresses), and opens the topics that were mirrored from it, with _schemas if its registry was the built-in one. The table says up to
which time each is current. The exit code is 1, although topics are open, if one is missing, had stopped following or had never
caught up, if records are stuck above the source's high watermark, if a DENY locks every application out of one, if the source's
registry is left out, or if nothing can be verified and the mirror had found a lasting difference. Keep clients away from the source
if it returns. The copy of a deleted topic opens without retention.`,
		Example: "  streambus mirror cutover --from kafka-1:9092 --rehearse   # while the clients still run\n" +
			"  streambus mirror cutover --from kafka-1:9092 --topic orders --topic 'payments-*'\n" +
			"  streambus mirror cutover --from primary-1:9092 --force   # the source is lost",
		RunE: m.run(func(ctx context.Context, c *cobra.Command, target, source *admin.Client) error {
			return m.takeOver(ctx, c, source, target.Cutover)
		}),
	}
	c.Flags().BoolVar(&m.o.Force, "force", false, "cut over despite differences, however the source has failed")
	c.Flags().BoolVar(&m.o.OpenDeleted, "open-deleted", false, "with --force, also open the copies of topics that the source has deleted")
	return c
}

func (m *mirrorFlags) backCommand() *cobra.Command {
	return &cobra.Command{
		Use: "back --from HOST:PORT", Short: "Replicate to the original cluster after a cutover, to allow a failback", Args: cobra.NoArgs,
		Long: `Write the records that were produced since the cutover to the original cluster, at the same offsets and with the committed
offsets, until interrupted. To fail back, stop the clients here, run the command with --once, and start them there. No other
producer may write to these topics on the original cluster meanwhile.

Topics with transactions, or from which compaction has removed records, cannot keep their offsets: use MirrorMaker for them.`,
		Example: "  streambus mirror back --from kafka-1:9092 --topic orders",
		RunE: m.run(func(ctx context.Context, _ *cobra.Command, streambus, original *admin.Client) error {
			return streambus.MirrorBack(ctx, original, m.o)
		}),
	}
}

func (m *mirrorFlags) register(c *cobra.Command) {
	m.flags(c)
	f := c.PersistentFlags()
	f.StringSliceVar(&m.from.Brokers, "from", nil, "`HOST:PORT` of brokers of the source")
	f.StringVar(&m.fromConfig, "from-command-config", "", "--command-config `FILE` for the source; its bootstrap.servers can replace --from")
	f.BoolVar(&m.from.TLS, "from-tls", false, "--tls for the source")
	f.StringVar(&m.from.CAFile, "from-tls-ca", "", "--tls-ca `FILE` for the source")
	f.StringVar(&m.from.CertFile, "from-tls-cert", "", "--tls-cert `FILE` for the source")
	f.StringVar(&m.from.KeyFile, "from-tls-key", "", "--tls-key `FILE` for the source")
	f.StringVar(&m.from.ServerName, "from-tls-server-name", "", "--tls-server-name `NAME` for the source")
	f.BoolVar(&m.from.AllowCommonName, "from-tls-allow-cn", false, "--tls-allow-cn for the source")
	f.StringVar(&m.from.SASL, "from-sasl-mechanism", "", "--sasl-mechanism `NAME` for the source")
	f.StringVar(&m.from.User, "from-sasl-user", "", "--sasl-user `NAME` for the source")
	f.StringVar(&m.from.PasswordFile, "from-sasl-password-file", "", "--sasl-password-file `FILE` for the source")
	f.StringVar(&m.from.TokenFile, "from-sasl-token-file", "", "--sasl-token-file `FILE` for the source")
	f.StringSliceVar(&m.o.Topics, "topic", nil, "`NAME` or pattern (orders-*) of topics; default: all whose names do not begin with _, and for mirror and verify also _schemas")
	f.IntVar(&m.o.Replicas, "replication-factor", 0, "replication factor of new mirror topics (default: the source's if there are enough brokers, and at least the target's default)")
	f.BoolVar(&m.o.ACLs, "acls", true, "mirror the ACLs of the topics, of groups and of transactional IDs")
	f.BoolVar(&m.o.Quotas, "quotas", false, "mirror all client quotas too, as a standby needs")
	f.DurationVar(&m.o.KeepDeleted, "keep-deleted", admin.DefaultKeepDeleted, "the least time that the target keeps its copy of a topic that the source has deleted")
	f.StringArrayVar(&m.o.Waive, "waive", nil,
		"accept the differences of one `KIND[:NAME]` of the verification table, such as access or 'setting:logs-*'; repeatable")
}

// run connects to both clusters for f.
func (m *mirrorFlags) run(f func(ctx context.Context, c *cobra.Command, target, source *admin.Client) error) func(*cobra.Command, []string) error {
	return m.withClient(func(ctx context.Context, c *cobra.Command, target *admin.Client, _ []string) (err error) {
		if err := completeOptions(c, &m.from, m.fromConfig, " on the source"); err != nil {
			return fmt.Errorf("source: %w", err)
		}
		if len(m.from.Brokers) == 0 {
			return fmt.Errorf("%w: name the source cluster with --from HOST:PORT", errUsage)
		}
		if m.o.KeepDeleted <= 0 {
			return fmt.Errorf("%w: --keep-deleted must be positive, as in 24h", errUsage)
		}
		m.from.Timeout = m.remote.o.Timeout
		source, err := admin.Connect(m.from)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
		defer source.Close()
		m.progress = mirrorProgress{out: c.ErrOrStderr()}
		m.o.Show = m.progress.show
		defer m.progress.finish()
		return f(ctx, c, target, source)
	})
}

// mirrorProgress prints notes and a progress line: on a terminal in place, otherwise every ten seconds and at the end.
type mirrorProgress struct {
	out           io.Writer
	calls         int
	line, printed string
}

func (p *mirrorProgress) show(rows []admin.MirrorRow, notes []string) {
	clearLine(p.out)
	for _, text := range notes {
		fmt.Fprintln(columns.Fit(p.out), "note:", text)
	}
	if rows == nil {
		return
	}
	p.line = progressLine(rows)
	if columns.ANSI(p.out) > 0 {
		fmt.Fprint(p.out, p.line)
	} else if p.calls%10 == 0 {
		fmt.Fprintln(p.out, p.line)
		p.printed = p.line
	}
	p.calls++
}

func (p *mirrorProgress) finish() {
	if p.line != p.printed {
		clearLine(p.out)
		fmt.Fprintln(p.out, p.line)
		p.printed = p.line
	}
}

func progressLine(rows []admin.MirrorRow) string {
	var copied, lag int64
	var unknown, failing int
	for _, r := range rows {
		copied, lag = copied+r.Copied, lag+r.Lag
		if r.LagUnknown {
			unknown++
		}
		if r.Error != "" {
			failing++
		}
	}
	line := fmt.Sprintf("%s, %d records copied, ", text.Plural(len(rows), "topic"), copied)
	if unknown == 0 && failing == 0 {
		return line + fmt.Sprintf("%d to go", lag)
	}
	return line + fmt.Sprintf("lag unknown for %s, %d failing", text.Plural(max(unknown, failing), "topic"), failing)
}

// clearLine removes the progress line from a terminal.
func clearLine(out io.Writer) {
	if columns.ANSI(out) > 0 {
		fmt.Fprint(out, "\r\x1b[K")
	}
}
