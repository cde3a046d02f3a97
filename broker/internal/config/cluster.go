package config

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// Servers are the brokers that a cluster begins with, as addresses of the listener that is for brokers; none: this broker founds it, or is alone.
func (c *Config) Servers() []string { return c.servers }

// BrokersListener is the one by which the brokers of a cluster reach each other; false: this broker is alone.
func (c *Config) BrokersListener() (Listener, bool) {
	if last := c.listeners[len(c.listeners)-1]; last.Brokers {
		return last, true
	}
	return Listener{}, false
}

// Overrides are the addresses of other brokers that are to be reached at another one.
func (c *Config) Overrides() map[string]string {
	out := map[string]string{}
	for _, item := range c.Value("inter.broker.address.overrides").Items {
		told, at, _ := strings.Cut(item, "=")
		out[strings.TrimSpace(told)] = strings.TrimSpace(at)
	}
	return out
}

func checkOverrides(v Value) string {
	for _, item := range v.Items {
		told, at, _ := strings.Cut(item, "=")
		for _, address := range []string{told, at} {
			if _, _, err := net.SplitHostPort(strings.TrimSpace(address)); err != nil {
				return fmt.Sprintf("%q must be host:port=host:port: the address that a broker tells others, and the one to connect to", item)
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

// rank puts the listener for brokers behind those for clients.
func rank(l Listener) int {
	if l.Brokers {
		return 1
	}
	return 0
}

// cluster finds out whether there are other brokers, or will be. Kafka's files of a single node name a listener for brokers, too, and a list of one
// server, itself; but they also have controllers, whose listener they name, or ZooKeeper.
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
	kafkas := len(c.Value("controller.listener.names").Items) > 0 || slices.ContainsFunc(c.Idle, func(i Idle) bool { return i.Key == "zookeeper.connect" })
	c.clustered = len(servers) > 1 || !kafkas && c.Value("inter.broker.listener.name").Raw != "" && len(c.Value("listeners").Items) > 1
	if c.clustered {
		c.servers = servers
		return
	}
	if v := c.Value("default.replication.factor"); v.Num != 1 && v.Num != -1 {
		l.fault("%s: default.replication.factor = %q: there is one broker, which holds one copy of each partition; say 1", v.Source, v.Raw)
	}
	for _, d := range clusterDefs {
		if v := c.Value(d.Name); d.Others && v.Source != Default && !strings.EqualFold(v.Raw, d.Default) {
			c.Idle = append(c.Idle, Idle{d.Name, "this broker is alone", v.Source})
		}
	}
}

// unshared says what to do where the only listener is the one for brokers. Whoever comes by that may do everything, so clients need another.
func (l *loader) unshared(name string) string {
	c := l.cfg
	if firstName(c.Value("controller.listener.names")) == name {
		return fmt.Sprintf("%s is for brokers only (controller.listener.names): add a listener for clients, with another name and port", name)
	}
	return fmt.Sprintf("clients and brokers cannot share a listener, and %s is the brokers' (inter.broker.listener.name): leave it to clients, add one for brokers, as in listeners=%s,BROKERS://:9093, "+
		"name that in inter.broker.listener.name=BROKERS, and say its protocol in listener.security.protocol.map=BROKERS:SSL,%s:%s", name, c.Value("listeners").Raw, name, l.protocols()[name])
}

// firstName is the first of the listeners that a setting names.
func firstName(v Value) string {
	name, _, _ := strings.Cut(strings.ToUpper(v.Raw), ",")
	return strings.TrimSpace(name)
}

// brokersListener is the name of the listener for brokers; "": there is none, or it cannot be told.
func (l *loader) brokersListener() string {
	c := l.cfg
	if !c.clustered {
		return ""
	}
	spoken := l.protocols()
	for _, key := range []string{"controller.listener.names", "inter.broker.listener.name"} {
		v := c.Value(key)
		name := firstName(v)
		if name == "" || !slices.ContainsFunc(endpoints(c.Value("listeners"), nil), func(e Endpoint) bool { return e.Name == name }) {
			continue
		}
		if spoken[name].SASL() {
			l.fault("%s: %s = %q: brokers know each other by their certificates: have listener %s speak SSL, with ssl.client.auth=required", v.Source, key, v.Raw, name)
		}
		return name
	}
	l.fault("controller.quorum.bootstrap.servers (%s) names other brokers, and there is no listener for them: add one to listeners, as in listeners=%s,BROKERS://:9093, "+
		"name it in inter.broker.listener.name=BROKERS, and say its protocol in listener.security.protocol.map=BROKERS:SSL,%s",
		c.Value("controller.quorum.bootstrap.servers").Source, c.Value("listeners").Raw, "PLAINTEXT:PLAINTEXT")
	return ""
}
