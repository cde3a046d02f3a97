package config

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// Servers returns the inter-broker addresses of the bootstrap servers. It is empty if this broker is standalone, or
// bootstraps a cluster by itself.
func (c *Config) Servers() []string { return c.servers }

// InterBrokerListener returns the inter-broker listener, or false for a standalone broker.
func (c *Config) InterBrokerListener() (Listener, bool) {
	if last := c.listeners[len(c.listeners)-1]; last.InterBroker {
		return last, true
	}
	return Listener{}, false
}

// Overrides maps the advertised addresses of other brokers to the addresses to dial instead.
func (c *Config) Overrides() map[string]string {
	out := map[string]string{}
	for _, item := range c.Value("inter.broker.address.overrides").Items {
		advertised, at, _ := strings.Cut(item, "=")
		out[strings.TrimSpace(advertised)] = strings.TrimSpace(at)
	}
	return out
}

func checkOverrides(v Value) string {
	for _, item := range v.Items {
		advertised, at, _ := strings.Cut(item, "=")
		for _, address := range []string{advertised, at} {
			if _, _, err := net.SplitHostPort(strings.TrimSpace(address)); err != nil {
				return fmt.Sprintf("%q must be host:port=host:port: a broker's advertised address, and the address to dial instead", item)
			}
		}
	}
	return ""
}

var hostPattern = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

func checkAllowedHosts(v Value) string {
	for _, host := range v.Items {
		if net.ParseIP(host) == nil && !hostPattern.MatchString(host) {
			return fmt.Sprintf("%q must be a host name, an IP address or *.domain, without a port", host)
		}
	}
	return ""
}

// rank sorts the inter-broker listener after the client listeners.
func rank(l Listener) int {
	if l.InterBroker {
		return 1
	}
	return 0
}

// cluster decides whether the broker is part of a cluster. A single-node Kafka configuration also names an inter-broker
// listener and one bootstrap server, itself. It is recognized by its controller listener or its ZooKeeper setting.
func (l *loader) cluster() {
	c := l.cfg
	var servers []string
	for _, key := range []string{"controller.quorum.bootstrap.servers", "controller.quorum.voters"} {
		if len(servers) > 0 {
			break
		}
		for _, item := range c.Value(key).Items {
			if _, at, ok := strings.Cut(item, "@"); ok {
				item = at
			}
			if !slices.Contains(servers, item) {
				servers = append(servers, item)
			}
		}
	}
	forKafka := len(c.Value("controller.listener.names").Items) > 0 ||
		slices.ContainsFunc(c.Unused, func(i Unused) bool { return i.Key == "zookeeper.connect" })
	c.clustered = len(servers) > 1 || !forKafka && c.Value("inter.broker.listener.name").Raw != "" && len(c.Value("listeners").Items) > 1
	if c.clustered {
		c.servers = servers
		return
	}
	if v := c.Value("default.replication.factor"); v.Num != 1 && v.Num != -1 && !c.Bool("replication.factor.cap.enable") {
		l.errorf("%s: default.replication.factor = %q: a standalone broker holds one replica of each partition; set it to 1",
			v.Source, v.Raw)
	}
	for _, d := range clusterDefs {
		if v := c.Value(d.Name); d.ClusterOnly && v.Source != Default && !strings.EqualFold(v.Raw, d.Default) {
			c.Unused = append(c.Unused, Unused{d.Name, "the broker is standalone", v.Source})
		}
	}
}

// noClientListener returns advice for a configuration whose only listener is the inter-broker one. That listener grants
// full access, so clients need their own.
func (l *loader) noClientListener(name string) string {
	c := l.cfg
	if firstName(c.Value("controller.listener.names")) == name {
		return fmt.Sprintf("%s is for brokers only (controller.listener.names): add a listener for clients, with another name and port", name)
	}
	return fmt.Sprintf("clients and brokers cannot share a listener, and %s is the inter-broker listener (inter.broker.listener.name): keep it for clients, and add one for brokers, as in listeners=%s,BROKERS://:9093 "+
		"with inter.broker.listener.name=BROKERS and listener.security.protocol.map=BROKERS:SSL,%s:%s", name,
		c.Value("listeners").Raw, name, l.protocols()[name])
}

// firstName returns the first listener name in a setting.
func firstName(v Value) string {
	name, _, _ := strings.Cut(strings.ToUpper(v.Raw), ",")
	return strings.TrimSpace(name)
}

// interBrokerName returns the name of the inter-broker listener, or "" if there is none.
func (l *loader) interBrokerName() string {
	c := l.cfg
	if !c.clustered {
		return ""
	}
	protocolOf := l.protocols()
	for _, key := range []string{"controller.listener.names", "inter.broker.listener.name"} {
		v := c.Value(key)
		name := firstName(v)
		if name == "" || !slices.ContainsFunc(endpoints(c.Value("listeners"), nil), func(e Endpoint) bool { return e.Name == name }) {
			continue
		}
		if protocolOf[name].SASL() {
			l.errorf("%s: %s = %q: brokers authenticate each other by their certificates (mTLS), not by SASL: make listener %s use SSL, with ssl.client.auth=required",
				v.Source, key, v.Raw, name)
		}
		return name
	}
	l.errorf("controller.quorum.bootstrap.servers (%s) names other brokers, but there is no inter-broker listener: add one, as in listeners=%s,BROKERS://:9093 "+
		"with inter.broker.listener.name=BROKERS and listener.security.protocol.map=BROKERS:SSL,%s",
		c.Value("controller.quorum.bootstrap.servers").Source, c.Value("listeners").Raw, "PLAINTEXT:PLAINTEXT")
	return ""
}
