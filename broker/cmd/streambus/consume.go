package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/engine/batch"
)

func topicConsume(r *remote) *cobra.Command {
	o := admin.ConsumeOptions{}
	var from, until, layout, null, where string
	var decode bool
	c := &cobra.Command{
		Use: "consume TOPIC[:PARTITION,...]", Short: "Consume records and print them to stdout", Args: cobra.ExactArgs(1),
		Long: `Consume records and print them until interrupted, until --max records, or with --exit-at-end up to the current end offsets.
The command fails if the topic is deleted. It commits no offsets unless --group names a consumer group. The group's members
then share the partitions, and --from applies only if the group has no committed offsets.

With --share-group, the topic is a queue: each record goes to one member, which accepts it after printing it. --from then
applies only if the group is new to the topic, and --exit-at-end waits until the whole group has finished the records.

Timestamps are not ordered within a partition. --from TIME alone starts at the first record at or after that time, as in
Kafka, so older records may follow. With --until, both times select records by their timestamps; use --until end for no
upper bound. --until TIME reads to the end offsets to find them all.

A layout consists of %t (topic), %p (partition), %o (offset), %d (timestamp in milliseconds), %k (key), %v (value),
%H (number of headers) and %h{...} (each header). Keys and values can be encoded as %v{quoted}, %v{hex} or %v{base64}, and
timestamps formatted as %d{go#2006-01-02 15:04:05#}. On a terminal, control characters are escaped, as in \x1b. With
--format json, each record is one line.
` + decodeHelp + `

--where prints only the records that match a query, as in the web console's search. The command still reads all records.
With --decode, the query applies to their JSON. With --group, it also commits those that do not match.
` + search.Syntax + "\n\n" + positionsHelp + "\n" + copyHelp,
		Example: `  streambus topic consume orders                                 # new records
  streambus topic consume orders --from start --exit-at-end      # all existing records
  streambus topic consume orders:0 --from -10 --max 10 --layout '%o %k=%v\n'
  streambus topic consume orders --from @-1h --format json | jq .value
  streambus topic consume orders --from start --exit-at-end --where 'key:o-4711 .status=FAILED'
  streambus topic consume orders --decode                        # Avro, Protobuf or JSON Schema as JSON
  streambus topic consume orders --group billing --from start    # from the group's committed offsets
  streambus topic consume jobs --share-group workers --max 1     # take one job from a queue`,
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) (err error) {
			if o.Topic, o.Partitions, err = admin.ParseTopicPartitions(args[0]); err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			if o.From, err = admin.ParsePosition(from, time.Now()); err != nil {
				return fmt.Errorf("%w: --from: %w", errUsage, err)
			}
			if until != "" {
				o.Until, o.ToEnd = new(admin.Position), true
				if *o.Until, err = admin.ParsePosition(until, time.Now()); err != nil {
					return fmt.Errorf("%w: --until: %w", errUsage, err)
				}
			}
			if o.Filter, err = recordFilter(where); err != nil {
				return fmt.Errorf("%w: --where: %w", errUsage, err)
			}
			print, err := admin.LayoutNull(unescape(layout), null)
			if err != nil {
				return err
			}
			var decoder *recordDecoder
			if decode {
				registry, err := r.openRegistry(ctx, a)
				if err != nil {
					return err
				}
				defer registry.Close()
				// An interrupt must not look like a failure of the registry; each request has a timeout.
				decoder = newRecordDecoder(context.WithoutCancel(ctx), registry, o.Topic, c.ErrOrStderr())
				defer decoder.summarize()
				o.Filter = decoder.filter(o.Filter)
			} else if r.registry != "" {
				return fmt.Errorf("%w: --schema-registry needs --decode", errUsage)
			}
			out := bufio.NewWriterSize(terminalSafe(c.OutOrStdout()), 1<<16)
			silent := o.From.Kind != admin.AtEnd || o.ToEnd || o.Group+o.ShareGroup != "" || !isTerminal(c.ErrOrStderr())
			o.Idle = func() error {
				if !silent {
					fmt.Fprintln(messages(c), "waiting for new records; use --from start for existing records, or Ctrl-C to exit")
				}
				silent = true
				return out.Flush()
			}
			var buf []byte
			n, err := a.Consume(ctx, o, func(rec *admin.Record) (err error) {
				key, value := content.Field{Data: rec.Key}, content.Field{Data: rec.Value}
				if decode {
					if key, value, err = decoder.decode(rec); err != nil {
						return err
					}
					decoder.warn(rec, key, value)
					rec.Key, rec.Value = key.Data, value.Data
				}
				if r.format.json {
					buf = asJSON(buf[:0], rec, key, value)
				} else {
					buf = print(buf[:0], rec)
				}
				_, err = out.Write(buf)
				return err
			})
			if left := out.Flush(); err == nil {
				err = left
			}
			switch {
			case n == 1:
				fmt.Fprintln(messages(c), "1 record")
			case err == nil || n > 0:
				fmt.Fprintln(messages(c), n, "records")
			}
			return err
		}),
	}
	c.Flags().StringVar(&from, "from", "end", "`POSITION` to start from")
	c.Flags().StringVar(&until, "until", "", "print only the records before this offset or time (a `POSITION`), and exit")
	c.Flags().StringVar(&o.Group, "group", "",
		"join this consumer `GROUP`: resume at its committed offsets, and commit the printed records")
	c.Flags().StringVar(&o.ShareGroup, "share-group", "", "join this share `GROUP`, and accept the printed records")
	c.Flags().Int64VarP(&o.Max, "max", "n", 0, "exit after this many records; 0 means no limit")
	c.Flags().BoolVarP(&o.ToEnd, "exit-at-end", "e", false, "exit at the current end offsets")
	c.Flags().BoolVar(&o.Committed, "read-committed", false, "skip records of open and aborted transactions")
	c.Flags().StringVar(&where, "where", "", "print only the records that match this `QUERY`")
	c.Flags().StringVar(&layout, "layout", `%v\n`, "output format of each record")
	c.Flags().StringVar(&null, "null", "", "print this `TEXT` for a null key or value (default: nothing)")
	c.Flags().BoolVar(&decode, "decode", false, "print keys and values that have a schema as JSON")
	r.registryFlag(c.Flags())
	return c
}

// recordFilter returns the filter for a query, or nil if it is empty.
func recordFilter(text string) (func(*admin.Record) bool, error) {
	query, err := search.Parse(text)
	if err != nil || query.Empty() {
		return nil, err
	}
	return func(r *admin.Record) bool {
		return query.Match(r.Key, r.Value, func() (all []batch.Header) {
			for _, h := range r.Headers {
				all = append(all, batch.Header{Key: []byte(h.Key), Value: h.Value})
			}
			return all
		}, nil)
	}, nil
}

// asJSON appends a record as --format json prints it, with the outcome of decoding its key and value.
func asJSON(dst []byte, r *admin.Record, key, value content.Field) []byte {
	out := content.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp, Key: key, Value: value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, content.Header(h))
	}
	return out.AppendJSON(dst)
}

// terminalSafe escapes control characters if w is a terminal. Files and pipes get the raw bytes.
func terminalSafe(w io.Writer) io.Writer {
	if isTerminal(w) {
		return escapingWriter{w}
	}
	return w
}

// escapingWriter escapes control characters other than newline and tab, as in \x1b.
type escapingWriter struct{ io.Writer }

// Write implements io.Writer.
func (p escapingWriter) Write(b []byte) (int, error) {
	out := make([]byte, 0, len(b))
	for rest := b; len(rest) > 0; {
		r, n := utf8.DecodeRune(rest)
		switch {
		case r == '\n' || r == '\t' || r != utf8.RuneError && !unicode.IsControl(r):
			out = append(out, rest[:n]...)
		default:
			for _, x := range rest[:n] {
				out = fmt.Appendf(out, `\x%02x`, x)
			}
		}
		rest = rest[n:]
	}
	if _, err := p.Writer.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}
