//go:build clients && e2e

package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

var drillOut = flag.String("drill.out", "", "keep the results of TestDrillOnKafka in this `directory`")

// Three Apache Kafka brokers with SASL_SSL are rolled with the properties file that Kafka's own tools use.
func TestDrillOnKafka(t *testing.T) {
	jars := cmp.Or(os.Getenv("KAFKA_JARS"), "../../../bin/clients/kafka-4")
	if _, err := os.Stat(jars); err != nil {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	dir := testenv.MemDir(t)
	run := func(program string, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	store := filepath.Join(dir, "store.jks")
	run("keytool", "-genkeypair", "-keystore", store, "-storetype", "JKS", "-storepass", "changeit", "-keypass", "changeit",
		"-alias", "broker", "-keyalg", "EC", "-dname", "CN=broker", "-ext", "san=ip:127.0.0.1")
	cert, trusted := filepath.Join(dir, "broker.der"), filepath.Join(dir, "trusted.jks")
	run("keytool", "-exportcert", "-keystore", store, "-storepass", "changeit", "-alias", "broker", "-file", cert)
	run("keytool", "-importcert", "-noprompt", "-keystore", trusted, "-storetype", "JKS", "-storepass", "changeit", "-file", cert)

	const login = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	var clients, controllers, voters []string
	for id := 1; id <= 3; id++ {
		clients, controllers = append(clients, freeAddr(t)), append(controllers, freeAddr(t))
		voters = append(voters, fmt.Sprint(id, "@", controllers[id-1]))
	}
	var nodes []*exec.Cmd
	for i, client := range clients {
		peer := freeAddr(t)
		node := child.Kafka{
			Jars: jars, JVM: child.QuickJVM + " -Xmx256m", Dir: testenv.MemDir(t),
			Listeners: []child.Listener{{Name: "BROKERS", Addr: peer}, {Name: "CLIENTS", Addr: client, Protocol: "SASL_SSL"}},
			Settings: []string{
				fmt.Sprint("node.id=", i+1), "controller.quorum.voters=" + strings.Join(voters, ","),
				fmt.Sprintf("listeners=BROKERS://%s,CLIENTS://%s,CONTROLLER://%s", peer, client, controllers[i]),
				"offsets.topic.replication.factor=3", "offsets.topic.num.partitions=3", "min.insync.replicas=2",
				"log.cleaner.dedupe.buffer.size=8388608", "auto.leader.rebalance.enable=false",
				"ssl.keystore.location=" + store, "ssl.keystore.password=changeit", "sasl.enabled.mechanisms=PLAIN",
				"listener.name.clients.plain.sasl.jaas.config=" + login + ` user_alice="secret";`,
			},
		}
		cmd, err := node.Command(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, cmd)
	}
	for i, cmd := range nodes {
		supervise(t, dir, i+1, cmd)
	}

	properties := filepath.Join(dir, "client.properties")
	text := strings.Join([]string{
		"bootstrap.servers=" + strings.Join(clients, ","), "security.protocol=SASL_SSL", "sasl.mechanism=PLAIN",
		"sasl.jaas.config=" + login + ` username="alice" password="secret";`,
		"ssl.truststore.location=" + trusted, "ssl.truststore.password=changeit",
	}, "\n")
	if err := os.WriteFile(properties, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	// Kafka's own tool reads the same file. It succeeds once all three brokers have registered.
	create := child.Java(jars, child.QuickJVM, "org.apache.kafka.tools.TopicCommand", "--bootstrap-server", clients[0],
		"--command-config", properties, "--create", "--if-not-exists", "--topic", "other", "--replication-factor", "3")
	for attempt := 1; ; attempt++ {
		out, err := exec.CommandContext(t.Context(), "java", create...).CombinedOutput()
		if err == nil {
			break
		}
		if attempt == 5 {
			t.Fatalf("kafka-topics: %v\n%s", err, out)
		}
	}
	rollThree(t, cmp.Or(*drillOut, t.TempDir()), "--command-config", properties, "--hook", restartHook(dir), "--rate", "200/s")
}
