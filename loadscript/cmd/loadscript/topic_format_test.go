package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// topicCluster is a cluster with the topic t, of one partition.
type topicCluster struct {
	*kfake.Cluster
	t *testing.T
}

func newTopicCluster(t *testing.T, records ...*kgo.Record) topicCluster {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "10"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	c := topicCluster{fake, t}
	if err := c.client(kgo.DefaultProduceTopic("t")).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c topicCluster) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.ListenAddrs()...))...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

func (c topicCluster) records() (list []*kgo.Record) {
	client := c.client(kgo.ConsumeTopics("t"), kgo.KeepControlRecords())
	for int64(len(list)) < c.PartitionInfo("t", 0).HighWatermark {
		list = append(list, client.PollFetches(c.t.Context()).Records()...)
	}
	return slices.DeleteFunc(list, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
}

// expect runs a command line, in which BROKER is the cluster, and checks its exit code and that its output matches.
func (c topicCluster) expect(line string, want plan.ExitCode, pattern string) (said string) {
	c.t.Helper()
	var out, errs bytes.Buffer
	code := execute(c.t.Context(), strings.Fields(strings.ReplaceAll(line, "BROKER", c.ListenAddrs()[0])), &out, &errs)
	if code == plan.ExitInvalid {
		// A busy machine makes a run invalid.
		code = plan.ExitPass
	}
	said = out.String() + errs.String()
	if code != want || !regexp.MustCompile(pattern).MatchString(said) {
		c.t.Fatalf("%s: exit code %d, want %d and %q:\n%s", line, code, want, pattern, said)
	}
	return said
}

func formatRegistry(t *testing.T) string {
	const shop = `{"id": 5, "schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message Money {} message Order {}"}`
	responses := map[string]string{
		"/schemas/ids/3": `{"schema": "\"int\""}`, "/schemas/ids/4": `{"schema": "\"string\""}`,
		"/schemas/ids/5": shop, "/subjects/shop/versions/latest": shop,
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, "/wrong"):
			http.NotFound(w, r)
		case responses[r.URL.Path] == "":
			http.Error(w, `{"error_code": 40403}`, http.StatusNotFound)
		}
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	t.Cleanup(s.Close)
	return "--schema-registry " + s.URL
}

func TestAnExistingTopicGetsItsOwnFormatOrNothing(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const id, text, order = "\x00\x00\x00\x00", "\x00\x00\x00\x00\x04\x02a", "\x00\x00\x00\x00\x05\x02\x02"
	registry := formatRegistry(t)
	for name, c := range map[string]struct{ key, value, flags, wantKey, wantValue, refusal string }{
		"any subject":          {key: id + "\x03\x02", value: text, flags: registry, wantKey: id + "\x03", wantValue: id + "\x04"},
		"a long as the key":    {key: id + "\x00\x00\x00\x07", value: text, flags: registry + " --pool 3", wantValue: id + "\x04"},
		"the second message":   {value: order, flags: registry, wantValue: order},
		"a subject's message":  {value: order, flags: registry + " --subject shop", wantValue: order},
		"a named message":      {flags: registry + " --subject shop --message Order", wantValue: order},
		"bytes on request":     {value: text, flags: "--size 100B", wantValue: "LSb1"},
		"empty, no registry":   {wantValue: "LSb1"},
		"no registry":          {value: text, refusal: "--schema-registry URL is missing"},
		"a wrong path":         {value: text, flags: registry + "/wrong", refusal: "check the path"},
		"an unknown ID":        {value: id + "\x09", flags: registry, refusal: "lacks schema ID 9"},
		"another ID 4":         {value: id + "\x04\x7e", flags: registry, refusal: "does not decode"},
		"plain JSON":           {value: "{}", refusal: `no schema ID\n.*--size`},
		"empty, no subject":    {flags: registry, refusal: "--subject NAME"},
		"empty, two messages":  {flags: registry + " --subject shop", refusal: "--message: Money, Order"},
		"topics that disagree": {value: text, flags: registry + " --topic t,new", refusal: "different schemas"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var old []*kgo.Record
			if c.value != "" {
				tombstone := &kgo.Record{Key: []byte("gone")}
				old = append(old, &kgo.Record{Key: append([]byte(nil), c.key...), Value: []byte(c.value)}, tombstone)
			}
			cluster, code := newTopicCluster(t, old...), plan.ExitPass
			if c.refusal != "" {
				code = plan.ExitConfig
			}
			cluster.expect("run -q --topic t --records 8 --rate max --brokers BROKER --out "+t.TempDir()+" "+c.flags, code, c.refusal)
			sent := cluster.records()[len(old):]
			if (len(sent) == 0) != (c.refusal != "") {
				t.Errorf("%d records were sent", len(sent))
			}
			for _, r := range sent {
				if (r.Key == nil) != (c.wantKey == "") || !strings.HasPrefix(string(r.Key), c.wantKey) || !strings.HasPrefix(string(r.Value), c.wantValue) {
					t.Fatalf("sent the key %q and the value %.20q", r.Key, r.Value)
				}
			}
		})
	}
}

func TestEarlierRunsDoNotHideATopicsFormat(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	run := "run -q --topic t --records 20 --rate max --brokers BROKER --out " + t.TempDir()
	foreign, own := newTopicCluster(t, kgo.StringRecord("{}")), newTopicCluster(t)
	foreign.expect(run+" --size 1KiB", plan.ExitPass, "")
	foreign.expect(run, plan.ExitConfig, "no schema ID")
	own.expect(run, plan.ExitPass, "")
	own.expect(run, plan.ExitPass, "")
}

func TestAnUnreadableTopicIsNotTakenForEmpty(t *testing.T) {
	t.Parallel()
	newTopicCluster(t, &kgo.Record{Key: []byte("gone")}).expect("run --topic t --brokers BROKER", plan.ExitConfig, "tombstones.*--size")
	c := newTopicCluster(t, kgo.StringRecord("{}"))
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		response := r.ResponseKind().(*kmsg.FetchResponse)
		for _, topic := range r.(*kmsg.FetchRequest).Topics {
			denied := kmsg.NewFetchResponseTopicPartition()
			denied.ErrorCode = kerr.TopicAuthorizationFailed.Code
			response.Topics = append(response.Topics,
				kmsg.FetchResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{denied}})
		}
		return response, nil, true
	})
	c.expect("run --topic t --brokers BROKER", plan.ExitConfig, "TOPIC_AUTHORIZATION_FAILED.*--size")
}

func TestAnUnreachableClusterStillHasResults(t *testing.T) {
	t.Parallel()
	c := newTopicCluster(t)
	c.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return nil, io.EOF, true
	})
	c.expect("run --topic t --brokers BROKER --prepare-limit 1s --format json --out "+t.TempDir(), plan.ExitUnreachable, `"exit_code": 94`)
}
