package brokertest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/internal/child"
)

const usersFile = "users"

// settings returns the broker's settings as key=value. The test's own come last, and take precedence.
func (b *Broker) settings() []string {
	c := b.c
	own := []string{fmt.Sprint("node.id=", b.ID()), fmt.Sprintf("listeners=%s://%s", b.member.Protocol, b.Addr())}
	if len(c.members) > 1 {
		own = c.members.Settings(b.member)
	}
	return slices.Concat(own, c.securitySettings(), []string{"http.listeners=", "web.listeners=" + c.webURL(b)}, c.o.settings)
}

// webURL returns the address of a broker's console and schema registry.
func (c *Cluster) webURL(b *Broker) string {
	if c.o.tls {
		return "https://" + child.Loopback(b.webPort)
	}
	return "http://" + child.Loopback(b.webPort)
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
