package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The images of Apache Kafka and Confluent take settings from KAFKA_*, and Bitnami's from KAFKA_CFG_*. Clients, build
// scripts and orchestrators use KAFKA_ too, so a variable that names no setting never stops the broker.
const (
	kafkaPrefix   = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
)

// imageVariables are the prefixes, after KAFKA_, of variables that the start scripts of those images read themselves.
var imageVariables = []struct{ prefix, why string }{
	{"HEAP_OPTS", noJVM}, {"OPTS", noJVM}, {"JVM_", noJVM}, {"JMX_", noJVM}, {"GC_LOG_OPTS", noJVM},
	{"LOG4J_", logLevel}, {"TOOLS_LOG4J_", logLevel},
	{"KRAFT_", noFormat}, {"ENABLE_KRAFT", noFormat}, {"CLUSTER_ID", noFormat},
}

const (
	noJVM    = "there is no JVM"
	logLevel = "--log-level sets the log level"
	noFormat = "the first start formats the data directory and generates the cluster ID"
)

// bitnamiUsers are the variables from which Bitnami's image creates users. Ignoring them silently would lock clients out.
var bitnamiUsers = []string{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"}

// isBrokerEnvironment reports whether the environment has a variable that only a Kafka broker's would have.
func isBrokerEnvironment(env []string) bool {
	return slices.ContainsFunc(env, brokerVariable.MatchString) || InImage(env) && variable(env, createTopicsVariable) != ""
}

var brokerVariable = regexp.MustCompile(`^KAFKA_(CFG_\w+|(ADVERTISED_)?LISTENERS|(NODE|BROKER)_ID|PROCESS_ROLES|LOG_DIRS)=.`)

// kafkaEnviron reads KAFKA_*, and then KAFKA_CFG_*, which takes precedence.
func (l *loader) kafkaEnviron(env []string) {
	l.createTopics(env)
	var unknown []string
	for _, prefix := range []string{kafkaPrefix, bitnamiPrefix} {
		for _, kv := range env {
			name, raw, _ := strings.Cut(kv, "=")
			rest, ok := strings.CutPrefix(name, prefix)
			if !ok || prefix == kafkaPrefix && strings.HasPrefix(name, bitnamiPrefix) || serviceLink.MatchString(kv) {
				continue
			}
			if !(InImage(env) && strings.HasPrefix(name, createTopicsVariable)) && !l.kafkaVariable(name, rest, raw) {
				unknown = append(unknown, name)
			}
		}
	}
	if len(unknown) > 0 {
		l.cfg.Notes = append(l.cfg.Notes,
			"these environment variables name no setting and are ignored: "+strings.Join(unknown, ", "))
	}
}

// kafkaVariable applies or reports one variable, and returns false if it knows nothing of it.
func (l *loader) kafkaVariable(name, rest, raw string) bool {
	key, source := EnvKey(rest), "environment "+name
	image := slices.IndexFunc(imageVariables, func(v struct{ prefix, why string }) bool { return strings.HasPrefix(rest, v.prefix) })
	switch {
	case raw == "": // compose passes an empty value for an unset ${VARIABLE}
	case isKnownKey(key):
		l.put(entry{key, raw, source})
	case image >= 0:
		l.cfg.Unused = append(l.cfg.Unused, Unused{name, imageVariables[image].why, source})
	case slices.Contains(bitnamiUsers, name):
		l.cfg.Warnings = append(l.cfg.Warnings, source+" is ignored: list the users in a file, and name it in bootstrap.user.file")
	case misspelled(key) || strings.HasPrefix(name, bitnamiPrefix):
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("%s is ignored: unknown key %q%s", source, key, didYouMean(key)))
	default:
		return false
	}
	return true
}

// FromKafkaVariable reports whether the value comes from KAFKA_* or KAFKA_CFG_*.
func (v Value) FromKafkaVariable() bool {
	return strings.HasPrefix(v.Source, "environment "+kafkaPrefix)
}

// imageListeners does what Confluent's image does if only advertised.listeners is given: it listens on the same ports of
// all interfaces.
func (l *loader) imageListeners() {
	advertised := l.cfg.Value("advertised.listeners")
	if !advertised.FromKafkaVariable() || l.cfg.Value("listeners").Source != Default {
		return
	}
	var all []string
	for _, e := range endpoints(advertised, nil) {
		all = append(all, fmt.Sprintf("%s://:%d", e.Name, e.Port))
	}
	l.put(entry{"listeners", strings.Join(all, ","), advertised.Source})
}

// advertiseVoter advertises this broker's entry of KAFKA_CONTROLLER_QUORUM_VOTERS for the inter-broker listener, as Kafka
// does. The host name of a container changes when the container is replaced.
func (l *loader) advertiseVoter() {
	voters, last := l.cfg.Value("controller.quorum.voters"), &l.cfg.listeners[len(l.cfg.listeners)-1]
	if !voters.FromKafkaVariable() || !last.InterBroker || last.Advertised != (Endpoint{}) {
		return
	}
	for _, voter := range voters.Items {
		address, own := strings.CutPrefix(voter, l.cfg.Value("node.id").Raw+"@")
		if e, problem := ParseEndpoint(last.Name + "://" + address); own && problem == "" && e.Port == last.Bind.Port {
			last.Advertised = e
		}
	}
}

// checkImageRoles reports the layouts of a compose file that cannot work by changing the image.
func (l *loader) checkImageRoles() {
	c := l.cfg
	zooKeeper := slices.ContainsFunc(c.Unused, func(u Unused) bool { return u.Key == "zookeeper.connect" })
	if id := c.Value("node.id"); zooKeeper && !c.clustered && id.FromKafkaVariable() && id.Num > 1 {
		c.Warnings = append(c.Warnings, "brokers do not find each other through ZooKeeper, so this one is standalone; "+
			"for a cluster, give each a controller listener and set controller.quorum.voters")
	}
}
