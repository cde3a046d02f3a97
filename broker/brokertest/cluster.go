package brokertest

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
)

// timeout bounds the wait for something that must happen. It only ends a hang.
const timeout = 2 * time.Minute

// Cluster is one or more running brokers.
type Cluster struct {
	t       testing.TB
	o       options
	brokers []*Broker
	members child.Cluster
	files   string // the directory of the certificates and the users file; "" if there are none
	admin   user   // the zero value if clients do not authenticate
	logs    logBuffer
}

// Start starts the brokers, and returns when they are ready and the topics exist. They stop when the test ends.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t, o: options{brokers: 1}}
	for _, opt := range opts {
		opt(&c.o)
	}
	if c.o.brokers < 1 {
		t.Fatalf("brokertest: Brokers(%d): a cluster needs at least one broker", c.o.brokers)
	}
	c.logs.echo = c.o.log
	c.check(c.writeSecurityFiles())
	c.members = child.NewCluster(freeport.Find(t, 2*c.o.brokers))
	for _, m := range c.members {
		m.Protocol = string(c.protocol())
		c.brokers = append(c.brokers, newBroker(c, m))
	}
	t.Cleanup(c.close)
	c.Restart()
	c.createTopics()
	return c
}

// Addr returns the bootstrap address, host:port, of the first broker. A broker keeps its address across restarts.
func (c *Cluster) Addr() string { return c.brokers[0].Addr() }

// Addrs returns the addresses of all brokers. A client needs them to bootstrap while one is down.
func (c *Cluster) Addrs() []string {
	all := make([]string, len(c.brokers))
	for i, b := range c.brokers {
		all[i] = b.Addr()
	}
	return all
}

// WebURL returns the URL of the first broker's schema registry. Its console is at WebURL() + "/console/".
func (c *Cluster) WebURL() string { return c.webURL(c.brokers[0]) }

// Broker returns the broker with this ID. IDs start at 1.
func (c *Cluster) Broker(id int) *Broker {
	c.t.Helper()
	if id < 1 || id > len(c.brokers) {
		c.t.Fatalf("brokertest: there is no broker %d; the IDs are 1 to %d", id, len(c.brokers))
	}
	return c.brokers[id-1]
}

// Leader returns the leader of a partition, and waits for an election if there is none.
func (c *Cluster) Leader(topic string, partition int) *Broker {
	c.t.Helper()
	var leader *Broker
	c.await(fmt.Sprintf("%s-%d has a leader", topic, partition), func(ctx context.Context, a *admin.Client) (bool, error) {
		all, err := a.Topics(ctx, true)
		if err != nil {
			return false, err
		}
		if !slices.ContainsFunc(all, func(t admin.Topic) bool { return t.Topic == topic && partition >= 0 && partition < t.Partitions }) {
			c.t.Fatalf("brokertest: partition %s-%d does not exist", topic, partition)
		}
		partitions, err := a.Partitions(ctx, topic)
		if err != nil || partitions[partition].Leader < 1 {
			return false, err
		}
		leader = c.brokers[partitions[partition].Leader-1]
		return leader.Running(), nil
	})
	return leader
}

// KillLeader kills the leader of a partition and returns it. It does not wait for the election, so clients see the
// failover.
func (c *Cluster) KillLeader(topic string, partition int) *Broker {
	c.t.Helper()
	b := c.Leader(topic, partition)
	b.Kill()
	return b
}

// PowerOff cuts the power of all running brokers at once: see Broker.PowerOff.
func (c *Cluster) PowerOff() {
	c.t.Helper()
	c.checkInMemory()
	for _, b := range c.halt(c.brokers) {
		b.loseUnflushed()
	}
}

// Restart starts all brokers that are down, together, because a broker becomes ready only with a quorum.
func (c *Cluster) Restart() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	down := slices.DeleteFunc(slices.Clone(c.brokers), (*Broker).Running)
	c.check(launch.Together(ctx, len(down), func(ctx context.Context, i int) error { return down[i].start(ctx) }))
	if len(c.brokers) < 3 {
		return
	}
	// The first broker founds the quorum alone, which cannot survive its death until the others have a vote.
	c.await("the quorum has three voters", func(ctx context.Context, a *admin.Client) (bool, error) {
		o, err := a.Overview(ctx)
		voters := 0
		for _, b := range o.Brokers {
			if b.Votes {
				voters++
			}
		}
		return voters >= 3, err
	})
}

// Admin returns an admin client with all permissions, which is closed when the test ends.
func (c *Cluster) Admin() *admin.Client {
	c.t.Helper()
	a := c.connect()
	c.t.Cleanup(a.Close)
	return a
}

// CAFile returns the path of the PEM certificate that verifies the brokers, or "" without the option TLS.
func (c *Cluster) CAFile() string {
	if !c.o.tls {
		return ""
	}
	return filepath.Join(c.files, certs.CAFile)
}

// TLSConfig returns a client configuration that trusts the brokers, or nil without the option TLS.
func (c *Cluster) TLSConfig() *tls.Config {
	c.t.Helper()
	if !c.o.tls {
		return nil
	}
	pem, err := os.ReadFile(c.CAFile())
	c.check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots}
}

// Logs returns what the brokers have logged so far.
func (c *Cluster) Logs() string { return c.logs.String() }

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal("brokertest: ", err)
	}
}

func (c *Cluster) checkInMemory() {
	c.t.Helper()
	if c.o.onDisk {
		c.t.Fatal("brokertest: PowerOff needs the in-memory disk: remove the option OnDisk")
	}
}

// connect returns an admin client for the brokers that are running.
func (c *Cluster) connect() *admin.Client {
	c.t.Helper()
	o := admin.Options{Timeout: timeout, TLS: c.o.tls, CAFile: c.CAFile(), User: c.admin.name, Password: c.admin.password}
	for _, b := range c.brokers {
		if b.Running() {
			o.Brokers = append(o.Brokers, b.Addr())
		}
	}
	if len(o.Brokers) == 0 {
		c.t.Fatal("brokertest: all brokers are down: call Restart")
	}
	a, err := admin.Connect(o)
	c.check(err)
	return a
}

// await polls until done is true. Each attempt has a new client, which has cached nothing about a broker that is gone.
func (c *Cluster) await(what string, done func(context.Context, *admin.Client) (bool, error)) {
	c.t.Helper()
	deadline := time.Now().Add(timeout)
	for pause := time.Millisecond; ; pause = backoff.Next(pause, 0, 100*time.Millisecond) {
		ok, err := func() (bool, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 500*pause)
			defer cancel()
			a := c.connect()
			defer a.Close()
			return done(ctx, a)
		}()
		if ok && err == nil {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("brokertest: timed out waiting until %s: %v", what, cmp.Or(err, errors.New("no error")))
		}
		time.Sleep(pause)
	}
}

func (c *Cluster) createTopics() {
	c.t.Helper()
	if len(c.o.topics) == 0 {
		return
	}
	a := c.connect()
	defer a.Close()
	for _, t := range c.o.topics {
		spec := admin.NewTopic{Partitions: int32(t.partitions), Replication: -1, Settings: map[string]string{}}
		for _, kv := range t.settings {
			key, value, ok := strings.Cut(kv, "=")
			if !ok {
				c.t.Fatalf("brokertest: setting %q of topic %s must be key=value", kv, t.name)
			}
			spec.Settings[key] = value
		}
		_, err := a.CreateTopics(context.Background(), spec, t.name)
		c.check(err)
	}
}

// tempDir is t.TempDir without the test's name, which may have a comma: log.dirs is a list.
func (c *Cluster) tempDir() string {
	c.t.Helper()
	dir, err := os.MkdirTemp("", "brokertest-")
	c.check(err)
	c.t.Cleanup(func() { c.check(os.RemoveAll(dir)) })
	return dir
}

// writeSecurityFiles creates the certificates and the users file.
func (c *Cluster) writeSecurityFiles() error {
	if !c.o.tls && len(c.o.users) == 0 {
		return nil
	}
	c.files = c.tempDir()
	if c.o.tls {
		if _, err := certs.Init(c.files, nil, time.Now()); err != nil {
			return err
		}
	}
	if len(c.o.users) == 0 {
		return nil
	}
	c.admin = user{"brokertest", rand.Text(), true}
	c.o.users = append(c.o.users, c.admin)
	var lines strings.Builder
	for _, u := range c.o.users {
		fmt.Fprintf(&lines, "%s:%s\n", u.name, u.password)
	}
	return os.WriteFile(filepath.Join(c.files, usersFile), []byte(lines.String()), 0o600)
}

// halt stops brokers as a crash does, and returns those that were running. All leave the network first, so that none
// reacts to the others.
func (c *Cluster) halt(brokers []*Broker) (halted []*Broker) {
	for _, b := range brokers {
		if b.Running() {
			b.broker.Disconnect()
			halted = append(halted, b)
		}
	}
	var wg sync.WaitGroup
	for _, b := range halted {
		wg.Go(b.halt)
	}
	wg.Wait()
	return halted
}

func (c *Cluster) close() {
	if c.t.Failed() && c.o.log == nil {
		c.t.Logf("brokertest: the end of the brokers' logs:\n%s", c.logs.Tail(16<<10))
	}
	c.halt(c.brokers)
}
