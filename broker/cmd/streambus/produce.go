package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

// copyHelp is the part of the help that produce and consume share.
const copyHelp = `
To copy a topic, use the same layout for both commands. This one preserves key, value, headers, timestamp and partition:

  L='` + admin.ExactLayout + `'
  streambus topic consume orders --from start -e --layout "$L" |
    streambus topic produce copy --layout "$L"`

func topicProduce(r *remote) *cobra.Command {
	p := admin.ProduceOptions{}
	var headers []string
	var null string
	var encode encodeFlags
	c := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce records from stdin", Args: cobra.ExactArgs(1),
		Long: `Produce records from stdin and print the acknowledged offsets. Each line is a record, unless --layout says otherwise.

A layout is text with these placeholders:

  %k %v          key and value, up to the text that follows in the layout
  %v{quoted}     "text" with the escapes \n, \", \\ and \xNN, or null
  %v{json}       one JSON value; also {hex}, {base64}, and {5} for 5 bytes
  %K %V          length of the key or value in bytes, before %k or %v
  %p %d          partition, timestamp in Unix milliseconds
  %H%h{%k=%v;}   number of headers, and the layout of each
  \n \t \x00     newline, tab, any byte

A layout that ends in \n reads text: it accepts Windows line ends and UTF-8 or UTF-16 with a byte order mark, and skips
blank lines at the end of the input. To keep every byte, end it in \x0a instead: --layout '%v\x0a'.

An empty key or value is not null. --null NULL makes the text NULL null, and --null '' makes empty text null. A null value
is a tombstone, which deletes its key from a compacted topic.
` + encodeHelp + "\n" + copyHelp,
		Example: `  echo hello | streambus topic produce orders
  printf 'alice:1\nbob:2\n' | streambus topic produce orders --layout '%k:%v\n'
  printf 'alice:NULL\n' | streambus topic produce latest --layout '%k:%v\n' --null NULL
  streambus topic produce orders --compression zstd < lines.txt
  streambus topic produce orders --encode < orders.ndjson`,
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) (err error) {
			p.Topic = strings.TrimSpace(args[0])
			if p.HeaderList, err = change.Headers(headers); err != nil {
				return err
			}
			p.Layout = unescape(p.Layout)
			if c.Flags().Changed("null") {
				p.Null = &null
			}
			if p.Convert, err = encode.converter(ctx, r, a, p.Topic); err != nil {
				return err
			}
			p.Made = func() {
				fmt.Fprintf(messages(c), "topic %s did not exist and was auto-created with the cluster's defaults\n", p.Topic)
			}
			in := c.InOrStdin()
			if encode.value && p.Layout == "%v\n" {
				check := func(value []byte) error { return p.Convert(&admin.Record{Value: value}) }
				if in, err = newJSONInput(in, p.Null, check); err != nil {
					return err
				}
			}
			all, err := a.Produce(ctx, p, in)
			if bad, ok := errors.AsType[inputError](err); ok {
				err = bad // without the words about a layout
			}
			if err != nil && len(all) == 0 {
				return err
			}
			return errors.Join(printRows(c, r.format, all), err)
		}),
	}
	c.Flags().StringVar(&p.Layout, "layout", `%v\n`, "input format of each record")
	c.Flags().StringVar(&null, "null", "", "treat a key or value equal to this `TEXT` as null")
	c.Flags().Int32Var(&p.Partition, "partition", -1, "partition to produce to; -1 uses the layout's %p, or else the key")
	tidyNumbers(c, "partition")
	c.Flags().StringArrayVar(&headers, "header", nil, "add the header `KEY=VALUE` to every record; repeatable")
	c.Flags().StringVar(&p.Compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	c.Flags().StringVar(&p.Acks, "acks", "all", "required acknowledgements: all, leader or none")
	encode.add(c)
	r.registryFlag(c.Flags())
	return c
}

// unescape expands \n, \t, \r and \0, which a shell passes through. It leaves other escapes to the layout parser.
func unescape(s string) string {
	return strings.NewReplacer(`\\`, `\\`, `\n`, "\n", `\t`, "\t", `\r`, "\r", `\0`, "\x00").Replace(s)
}
