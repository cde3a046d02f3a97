// Package harness starts brokers and clusters for the black-box tests in broker/tests, and talks to them. It holds the
// helpers that several subjects use; a helper of one subject stays in that subject's directory.
//
//	b := harness.Start(t, harness.MemDir(t), "num.partitions=3")
//	b.CreateTopic("orders")
//	harness.ProduceRecords(t, b.Client(), &kgo.Record{Topic: "orders"})
//
// A helper that returns no error fails the test instead. Brokers, clients and connections end with the test. Settings
// are key=value strings. The files that need a built program or a real disk are tagged e2e.
//
// Brokers:
//
//	main.go             Main: parallelism, the leak check, and the selection for the race detector
//	context.go          timeouts and contexts
//	broker.go           Broker: one broker in the test process
//	cluster.go          Cluster: three of them
//	cluster_wait.go     waiting for a controller, a full ISR or a reassignment
//	orders.go           OrdersCluster: a cluster with one partition, and its acknowledged records
//	process.go          Process: a broker as a subprocess
//	process_cluster.go  ProcessCluster: three of them
//
// Disks and faults:
//
//	disk.go        in-memory data directories, and corrupting them
//	disk_e2e.go    real file systems
//	failpoints.go  FaultInjector: slow and full disks, and wrong clocks
//	powercut.go    CutDisk: a disk that loses power
//	kill.go        KillRun: SIGKILL at random times
//
// Clients:
//
//	clients.go   franz-go and admin clients
//	raw.go       RawConn: requests in an exact version, without retries
//	topics.go    creating and configuring topics
//	records.go   producing and consuming
//	groups.go    members of consumer groups
//	share.go     members of share groups
//	http.go      health and metrics
//	registry.go  RegistryClient: the schema registry
//	web.go       Visitor: the console
//
// acl.go, sasl.go, tls.go and tier.go set up brokers with those features.
package harness
