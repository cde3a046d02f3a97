package config

import (
	"slices"
	"strings"
	"testing"
)

// TestCluster checks how standalone and clustered configurations are told apart, and which listener is the inter-broker
// one.
func TestCluster(t *testing.T) {
	three := "controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093"
	for _, x := range []struct {
		name    string
		set     []string
		brokers string // inter-broker listener
		clients string // first client listener
		problem string
	}{
		{"standalone", nil, "", "PLAINTEXT", ""},
		{"single-node Kafka", []string{"listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
			"controller.listener.names=CONTROLLER", "controller.quorum.bootstrap.servers=localhost:9093"}, "", "PLAINTEXT", ""},
		{"three-node Kafka", []string{"listeners=CONTROLLER://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9092",
			"controller.listener.names=CONTROLLER",
			"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT", three}, "CONTROLLER", "PLAINTEXT", ""},
		{"static voters", []string{"listeners=CONTROLLER://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9092",
			"controller.listener.names=CONTROLLER", "listener.security.protocol.map=CONTROLLER:PLAINTEXT",
			"controller.quorum.voters=1@a:9093,2@b:9093"}, "CONTROLLER", "PLAINTEXT", ""},
		{"dedicated inter-broker listener", []string{"listeners=PLAINTEXT://127.0.0.1:9092,IN://127.0.0.1:9093",
			"inter.broker.listener.name=IN", "listener.security.protocol.map=IN:PLAINTEXT", three,
			"default.replication.factor=3"}, "IN", "PLAINTEXT", ""},
		{"no inter-broker listener", []string{three}, "", "", "there is no inter-broker listener"},
		{"shared listener", []string{"inter.broker.listener.name=PLAINTEXT", three}, "", "",
			"clients and brokers cannot share a listener, and PLAINTEXT is the inter-broker listener"},
		{"no client listener", []string{"listeners=CONTROLLER://127.0.0.1:9093", "controller.listener.names=CONTROLLER",
			"listener.security.protocol.map=CONTROLLER:PLAINTEXT", three}, "", "",
			"CONTROLLER is for brokers only (controller.listener.names): add a listener for clients"},
		{"SASL between brokers", []string{"listeners=PLAINTEXT://127.0.0.1:9092,SASL_SSL://127.0.0.1:9093",
			"inter.broker.listener.name=SASL_SSL", three}, "", "", "by their certificates"},
		{"replicas on a standalone broker", []string{"default.replication.factor=3"}, "", "", "a standalone broker"},
		{"invalid override", []string{"inter.broker.address.overrides=2@10.0.0.7:9093"}, "", "", "must be host:port=host:port"},
	} {
		c, err := Load(Sources{Set: x.set, DataDir: "/d"})
		if x.problem != "" {
			if err == nil || !strings.Contains(err.Error(), x.problem) {
				t.Errorf("%s: %v", x.name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", x.name, err)
			continue
		}
		l, there := c.InterBrokerListener()
		if there != (x.brokers != "") || l.Name != x.brokers || c.Listeners()[0].Name != x.clients {
			t.Errorf("%s: %+v, %t; %+v", x.name, l, there, c.Listeners())
		}
		if there && slices.ContainsFunc(c.Unused, func(i Unused) bool { return strings.HasPrefix(i.Key, "controller.") }) {
			t.Errorf("%s: reported as without effect: %v", x.name, c.Unused)
		}
	}
}
