// Package brokertest runs real StreamBus brokers inside a Go test, for any Kafka client:
//
//	c := brokertest.Start(t, brokertest.Topic("orders", 3))
//	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addr()))
//
// The brokers listen on loopback, keep their data in memory unless OnDisk is given, and stop when the test ends. They use
// the settings of `streambus broker --dev`. Tests may run in parallel, each with its own cluster. The package needs no
// build tag, linker flag or cgo.
//
// A test can inject faults: see Cluster.KillLeader and the methods of Broker. Methods report errors with t.Fatal, so call
// them from the test's goroutine.
package brokertest
