package cluster

import (
	"slices"
	"testing"
)

func TestBrokersIgnoreKafkaVariables(t *testing.T) {
	t.Setenv("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:9092")
	t.Setenv("STREAMBUS_NUM_PARTITIONS", "3")
	env := brokerCommand("streambus", "data", nil).Env
	if slices.Contains(env, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092") || !slices.Contains(env, "STREAMBUS_NUM_PARTITIONS=3") {
		t.Error("the broker must inherit STREAMBUS_ variables, and no KAFKA_ ones")
	}
}
