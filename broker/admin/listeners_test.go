package admin

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestListenersOf uses settings in the style of Apache Kafka.
func TestListenersOf(t *testing.T) {
	t.Parallel()
	got := listenersOf(map[string]string{
		"listeners":                      "CONTROLLER://:9093,INSIDE://:9092,OUTSIDE://0.0.0.0:9094,SSL://h:9095,HIDDEN://:9096,PLAINTEXT://127.0.0.1:0",
		"advertised.listeners":           "INSIDE://kafka:9092, outside://kafka.example.com:19094, SSL://:19095",
		"listener.security.protocol.map": "INSIDE:PLAINTEXT,OUTSIDE:SASL_SSL,HIDDEN:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"controller.listener.names":      "CONTROLLER", "sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN",
	})
	want := []Listener{
		{"INSIDE", "kafka:9092", "PLAINTEXT", nil},
		{"OUTSIDE", "kafka.example.com:19094", "SASL_SSL", []string{"SCRAM-SHA-512", "PLAIN"}},
		{"SSL", "h:19095", "SSL", nil},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
