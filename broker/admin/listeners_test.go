package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// TestListenersWithBrokersDown has four brokers: 0 fails to describe its settings, and 3 is fenced.
func TestListenersWithBrokersDown(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(kmsg.DescribeCluster.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.ControllerID = 1
		resp.Brokers = []kmsg.DescribeClusterResponseBroker{{NodeID: 0}, {NodeID: 1}, {NodeID: 2}, {NodeID: 3, IsFenced: true}}
		return resp, nil, true
	})
	cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		id := req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName
		r := kmsg.DescribeConfigsResponseResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: id,
			Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "listeners", Value: new("SSL://kafka-" + id + ":9092")}}}
		if id == "0" {
			r.ErrorCode = kerr.UnknownServerError.Code
		}
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = append(resp.Resources, r)
		return resp, nil, true
	})
	c := connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})

	listeners, err := c.Listeners(t.Context())
	if err != nil || len(listeners) != 1 || listeners[0].Address != "kafka-1:9092" {
		t.Errorf("listeners %v, %v", listeners, err)
	}
	servers, missing, err := c.BootstrapServers(t.Context(), "ssl")
	if err != nil || !slices.Equal(servers, []string{"kafka-1:9092", "kafka-2:9092"}) || !slices.Equal(missing, []int32{0, 3}) {
		t.Errorf("servers %v, missing %v, %v", servers, missing, err)
	}
}
