package config

import (
	"fmt"
	"strings"
	"testing"
)

// describeListeners prints each listener as NAME BIND>ADVERTISED.
func describeListeners(c *Config) string {
	var all []string
	for _, l := range c.Listeners() {
		all = append(all, fmt.Sprintf("%s %s>%s", l.Name, l.Bind.Addr(), l.Advertised.Addr()))
	}
	return strings.Join(all, ", ")
}

// TestComposeServices has the layouts that recur in public projects' compose files.
func TestComposeServices(t *testing.T) {
	const oneReplica = ` KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1
		KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 `
	for name, c := range map[string]struct {
		environment, listeners string
		clustered              bool
		warning                string
	}{
		"apache/kafka": {environment: `KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller
			KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,INTERNAL://:29092
			KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,INTERNAL://kafka:29092
			KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT
			KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093
			KAFKA_INTER_BROKER_LISTENER_NAME=INTERNAL KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_HEAP_OPTS=-Xmx512m
			KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1 KAFKA_LOG_DIRS=/tmp/kraft-combined-logs` + oneReplica,
			listeners: "PLAINTEXT :9092>localhost:9092, INTERNAL :29092>kafka:29092"},
		"apache/kafka without a protocol map": {environment: `KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller
			KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
			KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_KRAFT_CLUSTER_ID=abc`,
			listeners: "PLAINTEXT 0.0.0.0:9092>localhost:9092"},
		"three combined nodes": {environment: `KAFKA_NODE_ID=2 KAFKA_PROCESS_ROLES=broker,controller
			KAFKA_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:9093,HOST://:9092
			KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka-2:19092,HOST://localhost:39092
			KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
			KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
			KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT KAFKA_DEFAULT_REPLICATION_FACTOR=3 KAFKA_MIN_INSYNC_REPLICAS=2`,
			listeners: "PLAINTEXT :19092>kafka-2:19092, HOST :9092>localhost:39092, CONTROLLER :9093>kafka-2:9093", clustered: true},
		"Confluent with ZooKeeper": {environment: `KAFKA_BROKER_ID=1 KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
			KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
			KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,PLAINTEXT_HOST://localhost:29092 KAFKA_JMX_PORT=9101
			KAFKA_JMX_HOSTNAME=localhost KAFKA_LOG4J_LOGGERS=kafka.controller=INFO KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false` + oneReplica,
			listeners: "PLAINTEXT :9092>kafka:9092, PLAINTEXT_HOST :29092>localhost:29092"},
		"Confluent Server": {environment: `KAFKA_BROKER_ID=1 KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
			KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092 KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR=1
			KAFKA_METRIC_REPORTERS=io.confluent.metrics.reporter.ConfluentMetricsReporter`,
			listeners: "PLAINTEXT :29092>broker:29092"},
		"second broker with ZooKeeper": {environment: `KAFKA_BROKER_ID=2 KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
			KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka-2:9092`,
			listeners: "PLAINTEXT :9092>kafka-2:9092", warning: "do not find each other through ZooKeeper"},
		"Bitnami": {environment: `KAFKA_CFG_NODE_ID=0 KAFKA_CFG_PROCESS_ROLES=controller,broker KAFKA_ENABLE_KRAFT=yes
			KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
			KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT KAFKA_CFG_LOG_RETENTION_HOURS=168
			KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093 KAFKA_CFG_ZOOKEEPER_CONNECT= ALLOW_PLAINTEXT_LISTENER=yes`,
			listeners: "PLAINTEXT :9092>:0"},
		"Bitnami with an advertised controller": {environment: `KAFKA_BROKER_ID=1 KAFKA_CFG_NODE_ID=1
			KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
			KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092,CONTROLLER://localhost:9093 KAFKA_CFG_INTER_BROKER_LISTENER_NAME=PLAINTEXT
			KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:9093`,
			listeners: "PLAINTEXT :9092>:9092"},
	} {
		got, err := Load(Sources{Environ: strings.Fields(c.environment)})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		warnings := strings.Join(got.Warnings, "\n")
		if describeListeners(got) != c.listeners || got.clustered != c.clustered || len(got.Notes) > 0 ||
			(warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%s: listeners %s; clustered %t; warnings %q; notes %q", name, describeListeners(got), got.clustered, warnings, got.Notes)
		}
	}
}

func TestPrecedenceOfKafkaVariables(t *testing.T) {
	const key = "offsets.topic.num.partitions"
	s := Sources{Dev: true}
	for want, add := range []func(){
		func() {},
		func() { s.Environ = []string{"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=2"} },
		func() { s.Environ = append([]string{"KAFKA_CFG_OFFSETS_TOPIC_NUM_PARTITIONS=3"}, s.Environ...) },
		func() { s.File = write(t, "server.properties", key+"=4") },
		func() { s.Environ = append([]string{"STREAMBUS_OFFSETS_TOPIC_NUM_PARTITIONS=5"}, s.Environ...) },
	} {
		add()
		if c, err := Load(s); err != nil || c.Int(key) != want+1 {
			t.Errorf("%+v: want %d, got %+v, %v", s, want+1, c.Value(key), err)
		}
	}
}

// A variable that is meant for something else never stops the broker, and its value is never printed.
func TestForeignKafkaVariables(t *testing.T) {
	for variable, report := range map[string]string{
		"KAFKA_PORT=tcp://10.0.0.1:9092":       "",
		"KAFKA_SERVICE_HOST=10.0.0.1":          "",
		"KAFKA_UI_PORT_8080_TCP_ADDR=10.0.0.1": "",
		"KAFKA_NUM_PARTITIONS=":                "",
		"KAFKA_=secret":                        "are ignored: KAFKA_",
		"KAFKA_BOOTSTRAP_SERVERS=secret:9092":  "are ignored: KAFKA_BOOTSTRAP_SERVERS",
		"KAFKA_SASL_PASSWORD=secret":           "are ignored: KAFKA_SASL_PASSWORD",
		"KAFKA_NUM_PARTITION=secret":           `did you mean "num.partitions"?`,
		"KAFKA_ADVERTISED_LISTENER=secret":     `did you mean "advertised.listeners"?`,
		"KAFKA_COMPRESSION_TYPE=none":          "meant for a client",
		"KAFKA_SASL_JAAS_CONFIG=x.PlainLoginModule required password=\"secret\";": "meant for a client",
		"KAFKA_CFG_COLOUR=secret":                 `unknown key "colour"`,
		"KAFKA_CLIENT_PASSWORDS=secret":           "bootstrap.user.file",
		"KAFKA_OPTS=-Djava.security.login=secret": "there is no JVM",
	} {
		c, err := Load(Sources{Environ: []string{variable}})
		if err != nil {
			t.Errorf("%s: %v", variable, err)
			continue
		}
		got := fmt.Sprint(c.Warnings, c.Notes, c.Unused)
		if (got == "[] [] []") != (report == "") || !strings.Contains(got, report) || strings.Contains(got, "secret") {
			t.Errorf("%s: %s; want %q", variable, got, report)
		}
	}
	if _, err := Load(Sources{Environ: []string{"KAFKA_NODE_ID=1", "KAFKA_NUM_PARTITIONS=many"}}); err == nil || !strings.Contains(err.Error(), "KAFKA_NUM_PARTITIONS") {
		t.Errorf("an invalid value of a setting: %v", err)
	}
}
