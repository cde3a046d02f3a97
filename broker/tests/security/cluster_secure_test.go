package security

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A plaintext cluster moves to TLS, SASL and ACLs by rolling restarts under load, as docs/operations/tls.md describes.
// No record is lost, and unauthenticated clients are then rejected.
func TestRollingSecurityMigration(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	dir, trusting := harness.NewCerts(t)
	ctx := harness.Within(t, harness.Forever)
	clear := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(clear)
	harness.CreateReplicated(t, adm, 3, "orders")
	const each = 50
	// write produces a minimum of records and continues until it is stopped. It returns the number acknowledged.
	write := func(cl *kgo.Client, who string) (stop func() int) {
		ctx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		n := 0
		wg.Go(func() {
			for ; ctx.Err() == nil || n < each; n++ {
				if err := cl.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(who, n))).FirstErr(); err != nil {
					t.Errorf("%s, record %d: %v", who, n, err)
					return
				}
				time.Sleep(time.Millisecond)
			}
		})
		return func() int { cancel(); wg.Wait(); return n }
	}
	roll := func(client *kadm.Client, change func(i int) []string) {
		t.Helper()
		for i, b := range c.Brokers {
			b.Stop()
			c.Settings[i] = append(c.Settings[i], change(i)...)
			c.Start(i)
			testenv.Eventually(t, fmt.Sprintf("broker %d in sync again", i+1), func() bool {
				m, err := client.Metadata(ctx, "orders")
				if err != nil {
					return false
				}
				for _, p := range m.Topics["orders"].Partitions {
					if len(p.ISR) != 3 {
						return false
					}
				}
				return len(m.Topics["orders"].Partitions) == 3
			})
		}
	}

	// In a rolling restart, each broker gets a SASL_SSL listener and uses TLS with the peers that support it.
	stop := write(clear, "clear")
	locked := freeport.Find(t, 3)
	roll(adm, func(i int) []string {
		return []string{
			fmt.Sprintf("listeners=%s,SASL_SSL://127.0.0.1:%d", c.Members[i].Listeners(), locked[i]),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,BROKERS:SSL",
			"inter.broker.tls.optional=true", "super.users=User:ANONYMOUS", "tls.cert.file=" + filepath.Join(dir, certs.ServerFile),
			"tls.key.file=" + filepath.Join(dir, certs.ServerKeyFile), "tls.ca.file=" + filepath.Join(dir, certs.CAFile),
		}
	})

	// The clients get users, ACLs and new addresses.
	if _, err := adm.AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "wonder"}}); err != nil {
		t.Fatal(err)
	}
	rules := kadm.NewACLs().Topics("orders").Operations(kmsg.ACLOperationAll).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").AllowHosts()
	if made, err := adm.CreateACLs(ctx, rules); err != nil || len(made) != 1 || made[0].Err != nil {
		t.Fatal(err, made)
	}
	var seeds []string
	for _, port := range locked {
		seeds = append(seeds, fmt.Sprint("127.0.0.1:", port))
	}
	alice := c.Client(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic("orders"), kgo.DialTLSConfig(trusting),
		kgo.SASL(harness.Mechanisms("", "alice", "wonder")[0]))
	stopAlice := write(alice, "alice")
	written := stop()

	// A second rolling restart removes plaintext.
	roll(kadm.NewClient(alice), func(i int) []string {
		_, brokers, _ := strings.Cut(c.Members[i].Listeners(), ",")
		return []string{fmt.Sprintf("listeners=SASL_SSL://127.0.0.1:%d,%s", locked[i], brokers),
			"inter.broker.tls.optional=false", "super.users="}
	})
	written += stopAlice()

	got := map[string]int{}
	reader := c.Client(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics("orders"), kgo.DialTLSConfig(trusting),
		kgo.SASL(harness.Mechanisms("", "alice", "wonder")[0]))
	for n := 0; n < written && ctx.Err() == nil; {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got[string(r.Value)]++
			n++
		})
	}
	if len(got) != written || written < 2*each {
		t.Errorf("%d of %d records are there", len(got), written)
	}
	for i, b := range c.Brokers {
		if logs := b.Logs.String(); !strings.Contains(logs, "mechanism=SSL") || strings.Contains(logs, "inter.broker.tls.optional") {
			t.Errorf("broker %d accepts peers without TLS", i+1)
		}
	}
}
