// Package clients runs the clients that people have against a real broker and says, cell by cell, what works: which client,
// which version, which feature, and which API versions the client used for it. `make test-clients` runs it; docs/reference/clients.md is
// what it wrote (make test-clients RECORD=1).
//
// It has no code outside its tests. Those of the matrix are behind the build tag `clients`, since they need a JDK, Maven, Node.js, Python and
// what install.sh fetches with them into bin/clients. It is no benchmark, and only a client's own judgement counts. TestRegularExpressions
// and TestMirrorMaker, which changes over from Apache Kafka, stand beside the matrix, as only one client can do that; and two ask no client
// and no broker: TestRangeIsKafkas and TestSettingsAreKafkas, which hold
// the range assignor for consumer groups, and the tables of settings, against those in Kafka's jars.
//
//	TestClients ──▶ row: one client ──▶ program (java, node, python, sarama: sources in the subfolders; kcat, franz-go: Go)
//	     │                                 │  "cell <tab> pass|fail|na <tab> why", one line for each cell
//	     │                                 ▼
//	     │                               proxy: counts (API key, version) of all requests; the address that brokers advertise
//	     │                                 │
//	     └── looks at the topics ────────▶ peer: `streambus broker` as a program, or Apache Kafka from its jars (-peer=kafka)
//
// # Odd requests
//
// What no client sends as a rule is in another table: names that nobody has, numbers out of range, partitions named twice, steps in the wrong
// order. Apache Kafka's answers are the right ones, and they are on record, so that this test needs no Kafka and runs with all others.
//
//	odd_topics_test.go …   the table: requests in YAML's flow style, with <a|b> for what is varied, and why an answer differs on purpose
//	odd_ask_test.go        sends them, to any broker, and puts the answers into words (odd_request_test.go, odd_answer_test.go)
//	odd_test.go            TestOdd: StreamBus's answers are those in testdata/odd.txt, or, for a reason, those in testdata/unlike.txt (make docs)
//	odd_kafka_test.go      TestOddOfKafka: so are Kafka's; behind the build tag. make test-clients RECORD=1 writes the record
//
// # What must hold
//
//	C1  A cell is judged twice where a client could fool itself: the program compares what it read with what it wrote, and the
//	    runner then looks at the batches (codec, producer ID) with another client.
//	C2  What is expected to fail stands in expect_test.go with its reason, and failing is then required: a cell that begins to
//	    work fails the test until the entry is taken out, as does a key that is served and still listed as not served.
//	C3  A client that cannot be had fails the test, unless its row is optional and says why.
//	C4  All cells pass against Apache Kafka, but for those that expect_test.go excuses for the client's own sake: a cell that fails
//	    against StreamBus only is StreamBus's fault.
//	C5  A record counts as consumed when the commit that covers it has succeeded. In the group cells every record is then consumed
//	    exactly once, whatever the rebalances were.
package clients
