package rest_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/schema"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// order returns an Avro schema of ten fields, about 600 bytes. Its versions are compatible.
func order(version int) string {
	text := fmt.Sprintf(`{"type":"record","name":"Order","doc":"version %d","fields":[{"name":"id","type":"long"}`, version)
	for i := range 9 {
		text += fmt.Sprintf(`,{"name":"field%d","type":["null","string"],"default":null}`, i)
	}
	return text + "]}"
}

func must(b *testing.B, method, url, body string) {
	if status, response := send(b, method, url, body); status != 200 {
		b.Fatal(status, response)
	}
}

func connect(b *testing.B, c *brokertest.Cluster) *kgo.Client {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.MaxVersions(kversion.V3_7_0()), kgo.ProducerLinger(0))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(cl.Close)
	return cl
}

// compare times an operation and its baseline, interleaved, and reports their latencies.
func compare(b *testing.B, operation, baseline func(i int)) {
	var times [2][]time.Duration
	for i := 0; b.Loop(); i++ {
		for side, f := range []func(int){operation, baseline} {
			began := time.Now()
			f(i)
			times[side] = append(times[side], time.Since(began))
		}
	}
	for side, prefix := range []string{"", "baseline-"} {
		slices.Sort(times[side])
		for _, p := range []int{50, 99} {
			b.ReportMetric(times[side][len(times[side])*p/100].Seconds()*1e3, fmt.Sprint(prefix, "p", p, "-ms"))
		}
	}
}

const storedVersions = 100_000

// filled returns a broker whose registry has storedVersions versions, ten in each subject.
func filled(b *testing.B) *brokertest.Cluster {
	c := brokertest.Start(b, brokertest.OnDisk(), brokertest.Topic("_schemas", 1, "cleanup.policy=compact"))
	records := make([]*kgo.Record, storedVersions)
	for i := range records {
		records[i] = &kgo.Record{Topic: "_schemas",
			Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s%d","version":%d,"magic":1}`, i/10, i%10+1),
			Value: fmt.Appendf(nil, `{"subject":"s%d","version":%d,"id":%d,"schema":%q,"deleted":false}`,
				i/10, i%10+1, i+1, order(i))}
	}
	if err := connect(b, c).ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	if err := c.Admin().AdoptSchemas(b.Context()); err != nil {
		b.Fatal(err)
	}
	awaitLoaded(b, c)
	return c
}

// awaitLoaded repeats a request that times out while a busy machine loads the registry.
func awaitLoaded(b *testing.B, c *brokertest.Cluster) {
	testenv.Eventually(b, "the registry is loaded", func() bool {
		status, _ := send(b, "GET", fmt.Sprint(c.WebURL(), "/schemas/ids/", storedVersions), "")
		return status == 200
	})
}

// The baseline is a request that the registry answers with a constant.
func BenchmarkSchemas_LookupByID(b *testing.B) {
	testenv.Heavy(b)
	url := filled(b).WebURL()
	compare(b, func(int) { must(b, "GET", fmt.Sprint(url, "/schemas/ids/", 1+rand.IntN(storedVersions)), "") },
		func(int) { must(b, "GET", url+"/", "") })
}

// Each registration adds a version, through a broker that may have to forward it. The baseline is one record with
// acks=all.
func BenchmarkSchemas_Register(b *testing.B) {
	testenv.Heavy(b)
	c := brokertest.Start(b, brokertest.OnDisk(), brokertest.Brokers(3), brokertest.Topic("baseline", 1))
	cl := connect(b, c)
	register := func(i int) {
		must(b, "POST", fmt.Sprint(c.WebURL(), "/subjects/s", i/10, "/versions"), schemaBody("AVRO", order(i)))
	}
	produce := func(i int) {
		if err := cl.ProduceSync(b.Context(), &kgo.Record{Topic: "baseline", Value: []byte(order(i))}).FirstErr(); err != nil {
			b.Fatal(err)
		}
	}
	register(-10)
	produce(0)
	compare(b, register, produce)
	b.ReportMetric(float64(min(c.Leader("_schemas", 0).ID()-1, 1)), "forwarded")
}

// The times are from the start of the broker until it is ready, and until it serves the last version.
func BenchmarkSchemas_Load(b *testing.B) {
	testenv.Heavy(b)
	c := filled(b)
	var ready, loaded time.Duration
	for b.Loop() {
		c.Broker(1).Stop()
		began := time.Now()
		c.Broker(1).Restart()
		ready += time.Since(began)
		awaitLoaded(b, c)
		loaded += time.Since(began)
	}
	b.ReportMetric(ready.Seconds()/float64(b.N), "ready-s")
	b.ReportMetric(loaded.Seconds()/float64(b.N), "loaded-s")
}

// Four connections send prepared batches to a topic without validation and to one with it, interleaved.
func BenchmarkSchemas_Validation(b *testing.B) {
	testenv.Heavy(b)
	for name, compression := range map[string]batch.Codec{"none": batch.None, "lz4": batch.LZ4, "zstd": batch.Zstd} {
		for _, size := range []int{100, 1000} {
			b.Run(fmt.Sprintf("codec=%s/record=%d", name, size), func(b *testing.B) { validationCost(b, compression, size) })
		}
	}
}

func validationCost(b *testing.B, compression batch.Codec, size int) {
	const batchBytes, connections, perRound = 100_000, 4, 8
	c := brokertest.Start(b, brokertest.OnDisk(), brokertest.Topic("off", 1),
		brokertest.Topic("on", 1, "confluent.value.schema.validation=true"))
	must(b, "POST", c.WebURL()+"/subjects/on-value/versions", schemaBody("AVRO", order(0)))
	var builder batch.Builder
	for range batchBytes / size {
		value := schema.AppendHeader(nil, 1)
		for len(value) < size {
			value = fmt.Appendf(value, "item-%d ", rand.IntN(1000))
		}
		builder.Add(time.Now(), nil, value[:size])
	}
	plain := builder.Batch()
	packed, err := codec.Encode(make([]byte, batch.HeaderSize), compression, plain.Records())
	if err != nil {
		b.Fatal(err)
	}
	records := plain.Recoded(packed, compression)
	var clients []*kgo.Client
	for range connections {
		clients = append(clients, connect(b, c))
	}
	took := map[string]time.Duration{}
	for b.Loop() {
		for _, topic := range []string{"off", "on"} {
			began := time.Now()
			var wg sync.WaitGroup
			for _, cl := range clients {
				wg.Go(func() {
					for range perRound {
						req := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
							{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}
						if resp, err := req.RequestWith(b.Context(), cl); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
							b.Error(resp, err)
						}
					}
				})
			}
			wg.Wait()
			took[topic] += time.Since(began)
		}
	}
	for topic, d := range took {
		b.ReportMetric(float64(b.N*connections*perRound*batchBytes)/1e6/d.Seconds(), topic+"-MB/s")
	}
	b.ReportMetric(100*(1-took["off"].Seconds()/took["on"].Seconds()), "cost-%")
}
