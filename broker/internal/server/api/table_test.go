package api

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/kafka-api.md")

// notServed is the section of docs/reference/kafka-api.md on unsupported features.
const notServed = `
## Not served

| Feature | What a client sees | Reason and alternative |
|---|---|---|
| Streams groups (KIP-1071) | "The cluster does not support the STREAMS group protocol" | Kafka Streams works with ` +
	"`group.protocol=classic`" + `, its default |
| BROKER_LOGGER settings | INVALID_REQUEST | There are no per-class loggers. Set ` + "`log.level`" + `, which is dynamic |
| JMX | No JMX port | StreamBus does not run on a JVM. [Metrics](metrics.md) are served over HTTP; /metrics/kafka uses the JMX exporter's names |
| Protocol versions older than Kafka 2.1 | The connection is closed | Kafka 4 dropped them too (KIP-896). See [troubleshooting](../operations/troubleshooting.md#clients-cannot-connect) |
`

// TestServed keeps docs/reference/kafka-api.md in step with the table.
func TestServed(t *testing.T) {
	const page = "../../../../docs/reference/kafka-api.md"
	var b strings.Builder
	b.WriteString("# The Kafka APIs that StreamBus serves\n\n`make docs` generates this page from the broker's API table, which is also its ApiVersions response. The last column lists the [ACLs](../operations/acls.md) that a client needs when authorization is on.\n\n| Key | Name | Versions | Required ACLs |\n|---:|---|---|---|\n")
	for _, r := range Served() {
		note := ""
		switch r.Key {
		case wire.KeyProduce:
			note = " (0 to 2 are advertised for librdkafka, but refused)"
		case wire.KeyDescribeACLs, wire.KeyCreateACLs, wire.KeyDeleteACLs:
			note = " (SECURITY_DISABLED while authorization is off)"
		case wire.KeyAlterReplicaLogDirs:
			note = " (a broker has one log directory; any other gets LOG_DIR_NOT_FOUND)"
		case wire.KeyCreateDelegationToken, wire.KeyRenewDelegationToken, wire.KeyExpireDelegationToken, wire.KeyDescribeDelegationToken:
			note = " (always fails: delegation tokens are not supported)"
		case wire.KeySASLHandshake, wire.KeySASLAuthenticate:
			note = " (ILLEGAL_SASL_STATE on a listener without SASL)"
		}
		fmt.Fprintf(&b, "| %d | %v | %d to %d%s | %v |\n", int16(r.Key), r.Key, r.Min, r.Max, note, table[r.Key].permissions)
	}
	b.WriteString(notServed)
	old, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	got, rest, _ := strings.Cut(string(old), "\n## Unlike") // broker/clients generates the rest
	if *rewrite && got != b.String() {
		if err := os.WriteFile(page, []byte(b.String()+"\n## Unlike"+rest), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != b.String() {
		t.Errorf("%s is out of date: run make docs", page)
	}
	Served()[0].Max = 99
	if Served()[0].Max == 99 {
		t.Error("callers can change what is served")
	}
}

// missingColumns returns the names of a row's columns that have no value.
func missingColumns(r row) (missing []string) {
	require := func(v reflect.Value, names ...string) {
		for _, name := range names {
			if v.FieldByName(name).IsZero() {
				missing = append(missing, name)
			}
		}
	}
	for column := range reflect.TypeFor[row]().Fields() {
		if column.Name != "min" && column.Name != "max" { // 0 is a version
			require(reflect.ValueOf(r), column.Name)
		}
	}
	if r.forwarding.route != receiver {
		require(reflect.ValueOf(r.forwarding), "route", "retry", "ambiguity", "propagates")
	}
	return missing
}

// No column has a default, so each must be set for a new key.
func TestRowsAreComplete(t *testing.T) {
	for key, r := range table {
		if missing := missingColumns(r); missing != nil {
			t.Errorf("%v lacks %v", key, missing)
		} else if f := r.forwarding; f.route != receiver { // the rules of another key panic
			f.retry(wire.NewRequest(key), wire.NewResponse(key))
			f.ambiguity(wire.NewResponse(key))
			f.propagates(wire.NewResponse(key))
		}
	}
	incomplete := row{handle: fetch, forwarding: toController(nil, nil)}
	if got := fmt.Sprint(missingColumns(incomplete)); got != "[ordering throttling permissions retry ambiguity]" {
		t.Errorf("an incomplete row lacks %s", got)
	}
}

// Every advertised version except Produce 0 to 2 has a codec.
func TestTableLiesWithinTheCodecs(t *testing.T) {
	for _, r := range Served() {
		for v := r.Min; v <= r.Max; v++ {
			err := wire.Supported(r.Key, v)
			if refused := r.Key == wire.KeyProduce && v < 3; (err != nil) != refused {
				t.Errorf("%v %d is advertised: %v", r.Key, v, err)
			}
		}
	}
}

// A key or version outside the table closes the connection, even if wire can decode it. Only ApiVersions gets a
// response: version 0 with UNSUPPORTED_VERSION and its own range, so that the client can retry.
func TestOnlyTheTableIsServed(t *testing.T) {
	f := newFixture(t)
	for k := wire.Key(-1); k < 100; k++ {
		advertised, known := table[k]
		for v := int16(-1); v < 30; v++ {
			if known && v >= advertised.min && v <= advertised.max {
				continue
			}
			header := []byte{byte(uint16(k) >> 8), byte(k), byte(uint16(v) >> 8), byte(v), 0, 0, 0, 7, 0, 0, 0}
			out, ok := f.do(t.Context(), header)
			if k != wire.KeyAPIVersions {
				if ok {
					t.Errorf("%v %d is served", k, v)
				}
				continue
			}
			var resp wire.APIVersionsResponse
			if !ok || wire.Decode(&resp, 0, out[wire.SizePrefixBytes+4:]) != nil || resp.ErrorCode != wire.CodeUnsupportedVersion ||
				!slices.Equal(resp.APIKeys, []wire.Range{{Key: k, Min: advertised.min, Max: advertised.max}}) {
				t.Errorf("ApiVersions %d: %x", v, out)
			}
		}
	}
}

// The error for an unsupported version names the client and the advertised range, and gives advice.
func TestRefusedVersionsAreExplained(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		key     wire.Key
		version byte
		want    []string
	}{
		{wire.KeyFetch, 3, []string{`"telegraf"`, "Fetch 3", "4 to 18", "2.1 or newer"}},
		{wire.KeyFetch, 19, []string{`"telegraf"`, "Fetch 19", "4 to 18", "ApiVersions"}},
		{wire.KeyProduce, 2, []string{`"telegraf"`, "Produce 2", "3 to 13", "2.1 or newer"}},
	} {
		// and an empty tag section, for flexible versions
		frame := append([]byte{0, byte(c.key), 0, c.version, 0, 0, 0, 7, 0, 8}, "telegraf\x00"...)
		_, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(frame))
		for _, want := range c.want {
			if !errors.Is(err, wire.ErrUnsupportedVersion) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %s in it", err, want)
			}
		}
	}
}

// find returns errors that callers can classify.
func TestFind(t *testing.T) {
	for _, c := range []struct {
		key     wire.Key
		version int16
		want    error
	}{
		{wire.KeyFetch, 12, nil}, {wire.KeyFetch, 19, wire.ErrUnsupportedVersion}, {wire.KeyFetch, 3, wire.ErrUnsupportedVersion},
		{wire.KeyAPIVersions, 6, wire.ErrUnsupportedVersion}, {99, 0, wire.ErrUnknownKey},
	} {
		if r, err := find(c.key, c.version); !errors.Is(err, c.want) || (r.handle == nil) != (c.want != nil) {
			t.Errorf("%v %d: %v", c.key, c.version, err)
		}
	}
}

// TestProbedVersions is A5: the exact versions that librdkafka up to 2.10
// probes for (src/rdkafka_feature.c), and the Metadata 0 of old Python clients,
// lie within what is advertised.
func TestProbedVersions(t *testing.T) {
	probes := []struct {
		key      wire.Key
		versions []int16
		lost     string
	}{
		{wire.KeyProduce, []int16{0, 3, 7}, "compression, idempotence, zstd"},
		{wire.KeyFetch, []int16{4, 10}, "message format 2, zstd"},
		{wire.KeyListOffsets, []int16{1}, "offsets by timestamp"},
		{wire.KeyMetadata, []int16{0, 1}, "kafka-python and aiokafka, KAFKA-18648"},
		{wire.KeyOffsetFetch, []int16{1}, "broker-based offsets"},
		{wire.KeyFindCoordinator, []int16{0}, "LZ4, groups"},
		{wire.KeyJoinGroup, []int16{0}, "groups, KAFKA-19444"},
		{wire.KeySyncGroup, []int16{0}, "groups"},
		{wire.KeyHeartbeat, []int16{0}, "groups"},
		{wire.KeyLeaveGroup, []int16{0}, "groups"},
		{wire.KeyInitProducerID, []int16{0}, "idempotence"},
		{wire.KeyAPIVersions, []int16{0}, "everything"},
	}
	served := Served()
	for _, p := range probes {
		i := slices.IndexFunc(served, func(r wire.Range) bool { return r.Key == p.key })
		if i < 0 {
			t.Errorf("%s is not advertised: %s lost", p.key, p.lost)
			continue
		}
		for _, v := range p.versions {
			if v < served[i].Min || v > served[i].Max {
				t.Errorf("%s %d is not in %+v: %s lost", p.key, v, served[i], p.lost)
			}
		}
	}
	// OffsetCommit 1 to 2 must overlap what is served.
	if r := table[wire.KeyOffsetCommit]; r.min > 2 || r.max < 1 {
		t.Errorf("OffsetCommit %d to %d does not overlap 1 to 2", r.min, r.max)
	}
}
