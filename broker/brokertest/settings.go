package brokertest

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
)

const usersFile = "users"

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// settings returns the broker's settings as key=value. The test's own come last, and take precedence.
func (b *Broker) settings() []string {
	c := b.c
	listeners := fmt.Sprintf("%s://%s", c.protocol(), b.Addr())
	set := append(c.securitySettings(), fmt.Sprint("node.id=", b.id), "http.listeners=", "web.listeners="+c.webURL(b))
	if len(c.brokers) > 1 {
		var servers []string
		for _, other := range c.brokers {
			servers = append(servers, loopback(other.peerPort))
		}
		replicas := min(len(c.brokers), 3)
		listeners += ",BROKERS://" + loopback(b.peerPort)
		set = append(set, "inter.broker.listener.name=BROKERS", "listener.security.protocol.map=BROKERS:PLAINTEXT",
			"controller.quorum.bootstrap.servers="+strings.Join(servers, ","),
			fmt.Sprint("default.replication.factor=", replicas), fmt.Sprint("min.insync.replicas=", replicas-1))
	}
	return append(append(set, "listeners="+listeners), c.o.settings...)
}

// webURL returns the address of a broker's console and schema registry.
func (c *Cluster) webURL(b *Broker) string {
	if c.o.tls {
		return "https://" + loopback(b.webPort)
	}
	return "http://" + loopback(b.webPort)
}

// protocol returns the security protocol of the client listener.
func (c *Cluster) protocol() config.Protocol {
	switch sasl := len(c.o.users) > 0; {
	case sasl && c.o.tls:
		return config.SASLSSL
	case sasl:
		return config.SASLPlaintext
	case c.o.tls:
		return config.SSL
	}
	return config.Plaintext
}

func (c *Cluster) securitySettings() (set []string) {
	if c.o.tls {
		set = append(set, "tls.cert.file="+filepath.Join(c.files, certs.ServerFile),
			"tls.key.file="+filepath.Join(c.files, certs.ServerKeyFile))
	}
	if len(c.o.users) == 0 {
		return set
	}
	var supers []string
	for _, u := range c.o.users {
		if u.super {
			supers = append(supers, "User:"+u.name)
		}
	}
	return append(set, "bootstrap.user.file="+filepath.Join(c.files, usersFile), "super.users="+strings.Join(supers, ";"),
		"sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN")
}
