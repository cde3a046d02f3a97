package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// ImageVariable is true in the container image. It is not a setting. No setting could identify the image, because other
// installations may have the same value, as the systemd unit does for the data directory.
const ImageVariable = "STREAMBUS_IN_IMAGE"

// InImage reports whether an environment is that of the container image.
func InImage(environ []string) bool { return slices.Contains(environ, ImageVariable+"=true") }

// hostNameVariables are how older images name a listener. advertiseHostName reads them.
var hostNameVariables = []string{"KAFKA_ADVERTISED_HOST_NAME", "KAFKA_ADVERTISED_PORT", "KAFKA_PORT"}

// variable returns the value of an environment variable, or "".
func variable(environ []string, name string) string {
	for _, kv := range environ {
		if value, ok := strings.CutPrefix(kv, name+"="); ok && !serviceLink.MatchString(kv) {
			return value
		}
	}
	return ""
}

// createTopicsVariable is how the wurstmeister/kafka image lists the topics to create.
const createTopicsVariable = "KAFKA_CREATE_TOPICS"

// createTopics applies createTopicsVariable in the image. Elsewhere it may be an application's own.
func (l *loader) createTopics(environ []string) {
	if list := variable(environ, createTopicsVariable); list != "" && InImage(environ) {
		separators := ", \t\r\n" + variable(environ, createTopicsVariable+"_SEPARATOR") // a set of characters, like a shell's IFS
		topics := strings.FieldsFunc(list, func(c rune) bool { return strings.ContainsRune(separators, c) })
		l.put(entry{"bootstrap.topics", strings.Join(topics, ","), "environment " + createTopicsVariable})
	}
}

// advertiseHostName applies hostNameVariables in the image, unless advertised.listeners is set.
func (l *loader) advertiseHostName(environ []string) {
	host, source := variable(environ, hostNameVariables[0]), "environment "+hostNameVariables[0]
	if host == "" || !InImage(environ) || l.cfg.Value("advertised.listeners").Source != Default {
		return
	}
	l.cfg.Unused = slices.DeleteFunc(l.cfg.Unused, func(u Unused) bool {
		return slices.Contains(hostNameVariables, strings.TrimPrefix(u.Source, "environment "))
	})
	if l.cfg.Value("listeners").Source == Default {
		l.put(entry{"listeners", "PLAINTEXT://:" + cmp.Or(variable(environ, "KAFKA_PORT"), "9092"), source})
	}
	var all []string
	controllers := map[string]bool{firstName(l.cfg.Value("controller.listener.names")): true}
	for i, e := range endpoints(l.cfg.Value("listeners"), controllers) {
		port := fmt.Sprint(e.Port)
		if i == 0 {
			port = cmp.Or(variable(environ, "KAFKA_ADVERTISED_PORT"), port)
		}
		all = append(all, e.Name+"://"+net.JoinHostPort(host, port))
	}
	l.put(entry{"advertised.listeners", strings.Join(all, ","), source})
}

// followKafkaListener moves the default HTTP listeners in the image from loopback, which no published port reaches, to
// the address of a Kafka listener. It does so only as far as they are then protected as the Kafka listeners are. They
// remain defaults, so a port in use never stops the broker.
func (l *loader) followKafkaListener(s Sources) {
	c := l.cfg
	i := slices.IndexFunc(c.listeners, func(x Listener) bool { return !x.InterBroker && !x.Bind.Loopback() })
	if i < 0 || !InImage(s.Environ) {
		return
	}
	open := slices.ContainsFunc(c.listeners, func(x Listener) bool { return c.AdmitsAnonymous(x) && !x.Bind.Loopback() })
	everywhere := func(x Listener) bool { return !x.InterBroker && x.Bind.Wildcard() && c.AdmitsAnonymous(x) == open }
	if j := slices.IndexFunc(c.listeners, everywhere); j >= 0 {
		i = j // healthchecks use localhost
	}
	plaintext := slices.ContainsFunc(c.listeners, func(x Listener) bool { return !x.InterBroker && !x.Bind.Loopback() && !x.Protocol.TLS() })
	https := !plaintext && len(c.Alternatives("", IdentityKeys...)) > 0
	follow := func(key, what string, authenticates bool) {
		v := c.Value(key)
		if v.Source != Default {
			return
		}
		if !(https && authenticates) && !(s.Insecure && (https || plaintext) && (open || authenticates)) {
			c.Notes = append(c.Notes, fmt.Sprintf("%s are reachable only inside the container, because they would be less protected "+
				"than the Kafka listeners; set %s to publish them", what, key))
			return
		}
		e, _ := ParseEndpoint(v.Items[0])
		e.Host = c.listeners[i].Bind.Host
		c.values[key], _ = Find(key).parse(map[bool]string{false: "http://", true: "https://"}[https]+e.Addr(), Default)
	}
	if !c.Bool("http.pprof.enable") {
		follow("http.listeners", "health and metrics", c.Value("http.token.file").Raw != "")
	}
	follow("web.listeners", "the console and the schema registry", !open)
}
