package main

const help = `wiredump decodes the traffic between Kafka clients and brokers.

Usage:
  wiredump [flags] FILE                      a capture (tcpdump -w FILE 'port 9092'), or a client's raw bytes
  wiredump [flags] --requests FILE --responses FILE
                                             the raw bytes of one connection, one file per direction
  wiredump [flags] --listen :9192 --to HOST:9092
                                             run as a proxy and decode its traffic until interrupted
FILE may be - for stdin.

Flags:
  --json            print one JSON object per line, with complete arrays
  --all             also print fields that have their default value or are absent from the version
  --max N           array elements to show in text output (default 20; 0 for all)
  --hex             input files are hexadecimal digits, or the output of xxd or hexdump -C
  --port PORT,..    server ports, for connections whose handshake was not captured (default 9092)
  --save FILE       also save the proxy's traffic as a capture for wiredump or Wireshark
  --max-frame SIZE  largest accepted frame in bytes (default 104857600, as Kafka's socket.request.max.bytes)
  --help            show this help

Output:
  Each request and response has a line with the time (UTC), connection number, source and destination, API and
  version, correlation ID, client ID, size without the prefix and, for a response, the latency. Its non-default fields
  follow. Record batches are summarized. SASL bytes, salts, salted passwords and secret settings are redacted.
  Other kinds of line are broken (not Kafka, or TLS), lost (a gap in the capture) and unanswered. ! marks a problem.

Proxy:
  Clients connect to the addresses that the broker advertises and would bypass the proxy, so advertise the proxy.
  Only plaintext traffic can be decoded.

  streambus broker --set advertised.listeners=PLAINTEXT://127.0.0.1:9192

Exit code:
  0  everything was decoded
  1  some traffic was undecodable or missing
  2  usage error, or an unreadable file

Examples:
  tcpdump -U -i any -w - 'port 9092' | wiredump -
      Decode live traffic on the broker's machine. tcpdump needs root.
  wiredump --json kafka.pcap | jq -r 'select(.kind=="response") | [.took_ns/1e6, .api, .connection] | @tsv' | sort -n | tail
      List the slowest responses, in milliseconds.
  wiredump --json kafka.pcap | jq -c 'select(.problem)'
      List the problems.
`
