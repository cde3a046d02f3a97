package listenertls

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
)

const AllowedHostsKey = "inter.broker.allowed.hosts"

// NewPeers returns the admission policy of the inter-broker listener l, whose certificate is x.
func NewPeers(c *config.Config, l config.Listener, x *Certificate, hosts func() []string) *certs.Peers {
	return &certs.Peers{
		Own:    func() *x509.Certificate { return x.Reloader.Identity().Certificate.Leaf },
		Former: func() []*x509.Certificate { return x.trust.Load().Former() },
		Hosts:  hosts, SuperUsers: c.SuperUsers(), Mapping: *mappingOf(c, l),
	}
}

// BrokerHosts lists the bootstrap servers, the allowed hosts and the registered brokers. image may be nil.
func BrokerHosts(c *config.Config, allowed config.Value, image *meta.Image) []string {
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

// AdmissionWarning returns advice if brokers with the same settings and metadata as this one might reject its
// certificate. Otherwise it returns "".
func AdmissionWarning(c *config.Config, l config.Listener, x *Certificate, allowed config.Value, image *meta.Image) string {
	peers := NewPeers(c, l, x, func() []string { return BrokerHosts(c, allowed, image) })
	own := peers.Own()
	if len(c.Servers()) == 0 || peers.Listed(own) {
		return ""
	}
	return fmt.Sprintf("this broker's certificate is valid for none of the bootstrap servers or allowed hosts; unless the broker "+
		"is registered already or the others have the same subject (%s), they reject it until you run "+
		"`streambus config set --all-brokers %s=%s`", own.Subject, AllowedHostsKey, l.AdvertisedHost())
}

// BrokerName returns a broker's name for the audit log. Its certificate may have hosts but no subject.
func BrokerName(s *tls.ConnectionState) (string, error) {
	c := s.PeerCertificates[0] // the listener requires one
	name, err := certs.Name(c.RawSubject)
	if err != nil || name == "" {
		name = strings.Join(certs.Hosts(c), ",")
	}
	return name, nil
}
