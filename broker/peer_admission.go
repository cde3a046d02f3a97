package broker

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
)

const allowedHostsKey = "inter.broker.allowed.hosts"

// newPeers returns the admission policy of the inter-broker listener l, whose certificate is x.
func newPeers(c *config.Config, l config.Listener, x *certificate, hosts func() []string) *certs.Peers {
	return &certs.Peers{
		Own:    func() *x509.Certificate { return x.reloader.Identity().Certificate.Leaf },
		Former: func() []*x509.Certificate { return x.trust.Load().Former() },
		Hosts:  hosts, SuperUsers: c.SuperUsers(), Mapping: *mappingOf(c, l),
	}
}

// brokerHosts lists the bootstrap servers, the allowed hosts and the registered brokers. image may be nil.
func brokerHosts(c *config.Config, allowed config.Value, image *meta.Image) []string {
	hosts, addresses := slices.Clone(allowed.Items), slices.Clone(c.Servers())
	if image != nil {
		for id := range image.Registered {
			addresses = append(addresses, transport.TargetOf(image.Registered[id]).Address)
		}
	}
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// admissionWarning returns advice if brokers with the same settings and metadata as this one might reject its
// certificate. Otherwise it returns "".
func admissionWarning(c *config.Config, l config.Listener, x *certificate, allowed config.Value, image *meta.Image) string {
	peers := newPeers(c, l, x, func() []string { return brokerHosts(c, allowed, image) })
	own := peers.Own()
	if len(c.Servers()) == 0 || peers.Listed(own) {
		return ""
	}
	return fmt.Sprintf("this broker's certificate is valid for none of the bootstrap servers or allowed hosts; unless the broker "+
		"is registered already or the others have the same subject (%s), they reject it until you run "+
		"`streambus config set --all-brokers %s=%s`", own.Subject, allowedHostsKey, advertisedHost(l))
}
