// Package clients runs real Kafka clients against a real broker and reports a compatibility matrix: which features work
// with which client version, and which API versions the client used. `make test-clients` runs it, and with RECORD=1
// writes docs/reference/clients.md.
//
// The package has only tests. The matrix needs the build tag `clients`, a JDK, Maven, Node.js, Python and what
// install.sh fetches into bin/clients. It is not a benchmark, and results are as the client sees them.
// TestRegularExpressions and TestMirrorMaker (a migration from Apache Kafka) are outside the matrix because each needs
// one specific client. TestRangeMatchesKafka and TestSettingsMatchKafka use no broker: they compare the range assignor
// and the settings tables with those in Kafka's jars.
//
//	TestClients ──▶ row: one client ──▶ program (java, node, python, sarama: in subdirectories; kcat, franz-go: Go)
//	     │                                 │  "cell <tab> pass|fail|na <tab> reason", one line per cell
//	     │                                 ▼
//	     │                               proxy: the advertised address; counts requests by API key and version
//	     │                                 │
//	     └── inspects the topics ────────▶ peer: a `streambus broker` process, or Apache Kafka (-peer=kafka)
//
// # Edge cases
//
// A second table holds edge-case requests that clients rarely send: unknown names, out-of-range numbers, duplicate
// partitions, steps out of order. Apache Kafka's responses are the reference. They are recorded, so this test needs no
// Kafka and runs without the build tag.
//
//	edge_topics_test.go …   the table: requests in YAML flow style, <a|b> for variants, and reasons for deviations
//	edge_send_test.go       sends them to any broker (edge_request_test.go builds, edge_response_test.go normalizes)
//	edge_test.go            TestEdgeCases: StreamBus's responses match testdata/edge_cases.txt or, for a documented deviation,
//	                       testdata/deviations.txt (make docs)
//	edge_kafka_test.go      TestEdgeCasesOfKafka (build tag): Kafka's match edge_cases.txt; make test-clients RECORD=1 rewrites it
//
// # Differential test
//
// A third table holds situations, such as an expired producer or a partition below min ISR. Each runs with all libraries
// at once on three brokers, and yields facts for each client: "stored 0-23", "reordered", "error KIND" for an error that
// reached the application, and "Produce NOT_ENOUGH_REPLICAS" for one in a response. Steps wait for events, and facts
// have no times or retry counts, so that Kafka's can be recorded. `make test-differential` runs the long form.
//
//	differential_situations_test.go  the table; its steps are in differential_trial_test.go and differential_admin_test.go
//	differential_reasons_test.go     the reason for each difference; docs/reference/compatibility.md lists them (make docs)
//	differential_test.go             compares StreamBus, and Kafka itself, with testdata/differential.txt
//	reporting_test.go                drives the libraries, each in one process
//
// # Other tests
//
// TestDeliveryReports compares the delivery reports of new producers with the logs, under faults; -faults.for makes it longer.
//
// TestIrregularBatches compares the responses to oddly encoded batches of each codec with Kafka's, which
// TestIrregularBatchesOfKafka records.
//
// TestSwitches moves running producers between two clusters that mirror each other.
//
// TestIntegrations runs OpenTofu, topicctl and Burrow with the files in integrations (`make test-integrations`).
//
// TestShareScenarios runs longer sequences for share groups, from testdata/shares.txt.
//
// # Invariants
//
//	C1  Where a client could misreport, a cell is checked twice: the program compares what it consumed with what it
//	    produced, and the runner inspects the batches (codec, producer ID) with another client.
//	C2  An expected failure is listed in expect_test.go with its reason and must then fail. A cell that starts to
//	    pass, or a served key still listed as not served, fails the test until the entry is removed.
//	C3  A client that is not installed fails the test, unless its row is optional and gives a reason.
//	C4  All cells pass against Apache Kafka, except client limitations listed in expect_test.go. A cell that fails
//	    only against StreamBus is a StreamBus bug.
//	C5  A record counts as consumed once the commit that covers it has succeeded. In the group cells every record is
//	    consumed exactly once in that sense, across all rebalances.
package clients
