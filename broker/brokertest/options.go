package brokertest

import "io"

// Option configures Start.
type Option func(*options)

type options struct {
	brokers  int
	onDisk   bool
	tls      bool
	settings []string
	topics   []topic
	users    []user
	log      io.Writer
}

type topic struct {
	name       string
	partitions int
	settings   []string
}

type user struct {
	name, password string
	super          bool
}

// Brokers starts a cluster of n brokers instead of one. Topics then have up to three replicas, and with three, a
// min.insync.replicas of 2.
func Brokers(n int) Option { return func(o *options) { o.brokers = n } }

// OnDisk keeps the data in a temporary directory instead of in memory. Use it for tests that write more than about a
// hundred megabytes. The brokers then write with io_uring where it is available, but without direct I/O, whatever disk.io
// says. To measure the storage engine, use broker.New or the program.
func OnDisk() Option { return func(o *options) { o.onDisk = true } }

// Set gives broker settings as key=value, with Kafka's keys, as in "auto.create.topics.enable=false".
func Set(settings ...string) Option {
	return func(o *options) { o.settings = append(o.settings, settings...) }
}

// Topic creates a topic. settings are key=value, as in "cleanup.policy=compact".
func Topic(name string, partitions int, settings ...string) Option {
	return func(o *options) { o.topics = append(o.topics, topic{name, partitions, settings}) }
}

// User creates a superuser. Once there is a user, clients must authenticate with SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN.
func User(name, password string) Option {
	return func(o *options) { o.users = append(o.users, user{name, password, true}) }
}

// RestrictedUser is like User, but the user may do only what ACLs allow. Create them with Cluster.Admin.
func RestrictedUser(name, password string) Option {
	return func(o *options) { o.users = append(o.users, user{name, password, false}) }
}

// TLS makes clients connect with TLS. They verify the brokers with Cluster.TLSConfig or Cluster.CAFile.
func TLS() Option { return func(o *options) { o.tls = true } }

// Log writes the brokers' logs to w as they happen, as in Log(t.Output()). Without it they are shown if the test fails.
func Log(w io.Writer) Option { return func(o *options) { o.log = w } }
