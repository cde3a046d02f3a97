package main

const help = `logdump prints and verifies the files of a StreamBus data directory, like "streambus log dump".

Usage:
  logdump [flags] PATH...

PATH is a data directory, a log directory or a single file. The file type is detected by name, or else by content:
  checkpoint                 the offset up to which each log is durable without the commit log
  checkpoint.amendment       the same for the logs that were compacted since
  checkpoint.copy*           copies of those two, for repairs
  checkpoint.hwm             the high watermark of each replicated log
  checkpoint.clock           the time by which the last run expired data
  commit/*.commit, *.spare   the commit log (write-ahead log): frames and their entries
  LOG/log.meta               the log's ID
  LOG/*.log                  a segment: record batches in Kafka's format
  LOG/*.index, *.timeindex   offset and time indexes in Kafka's format
  LOG/*.seal                 checksums of each 64 KiB block of a sealed segment
  LOG/recap                  state snapshot for fast startup: index, producers and leader epochs
  LOG/erased                 below which offsets compaction has removed records, tombstones and producers
  .lock                      the process that uses the directory
  .scrub                     the scrubber's last complete pass and its current position

Flags:
  --verify          print only problems. A data directory is verified in full: every CRC, offset continuity, seals,
                    indexes against segments, commit log frames, and the checkpoint against the logs
  --records         also print a row for each record, and for each block of a seal
  --values          also print keys, values and headers; implies --records
  --from OFFSET     skip batches, records and index entries below the offset
  --max N           print at most N rows per file; the rest is neither shown nor verified
  --compacted       the logs are compacted, so offset gaps are not corruption
  --format FORMAT   text (default) or json (one object per line)
  --help            show this help

Output:
  Text output is in columns. Each line starts with the row's kind; a # line names the columns whenever they change.
  An empty column is "-", and only a finding's final message contains spaces. Contents are quoted as in Go, with
  \x20 for a space; an absent key or value is null. Times are UTC, and "at" is the byte position in the file.
  In JSON, times are milliseconds, and contents that are not UTF-8 are {"base64": "..."}.
  Findings are rows of kind damage (corruption) or note (harmless, such as unacknowledged data left by a crash).
  --verify ends with a summary line on stderr.

With a running broker:
  logdump is read-only and takes no lock, so it is safe to run. But the newest batch or frame may be partly written,
  and files may be deleted while it reads. If it reports a problem, run it again: only corruption persists. For a
  definitive result, stop the broker or verify a file system snapshot.

Exit code:
  0  no corruption
  1  corruption found
  2  usage error, or a path could not be read

Examples:
  logdump --verify /var/lib/streambus
      Verify a data directory. An intact one gives "0 corrupt" and exit code 0.
  logdump /var/lib/streambus/orders-0/00000000000000000000.log
      List the batches of a segment.
  logdump --records --values --from 4711 --max 3 /var/lib/streambus/orders-0
      Show record 4711 and the next rows.
  logdump /var/lib/streambus/orders-0/*.log | awk '$1=="batch" {b[$13]+=$5} END {for (c in b) print c, b[c]}'
      Count bytes by compression codec.
  logdump --format json /var/lib/streambus/checkpoint | jq 'select(.kind=="log") | {name, start, end}'
      Show the start and end offset of each log.
  logdump /var/lib/streambus/commit | awk '$1=="frame" {print $5}' | sort -n | uniq -c
      Show the distribution of group commit sizes, in entries.

Verification cannot detect two things. A final commit log frame that was flushed and then lost looks like an unfinished
one, unless a mark follows it. And no checksum covers the leader epochs of batches above the checkpoint, or in a rolled
segment that is not yet sealed.
`
