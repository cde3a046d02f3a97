package client

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestHiddenTopics(t *testing.T) {
	t.Parallel()
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	topic := func(allow bool, name string, pattern kmsg.ACLResourcePatternType) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: name, Pattern: pattern, Operation: kmsg.ACLOperationDescribe, Allow: allow}
	}
	all := topic(true, "*", literal)
	cluster := kfake.ACL{Resource: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster", Pattern: literal,
		Operation: kmsg.ACLOperationDescribe, Allow: true}
	users := map[string]struct {
		acls   []kfake.ACL
		hidden string
		err    error
	}{
		"all":          {acls: []kfake.ACL{all, cluster}},
		"prefix":       {acls: []kfake.ACL{topic(true, "loadscript-", prefixed), cluster}, hidden: "*"},
		"shortPrefix":  {acls: []kfake.ACL{topic(true, "0", prefixed), cluster}, hidden: "*"},
		"deniedTopic":  {acls: []kfake.ACL{all, cluster, topic(false, "salaries", literal)}, hidden: "salaries"},
		"deniedPrefix": {acls: []kfake.ACL{all, cluster, topic(false, "hr-", prefixed)}, hidden: "hr-*"},
		"noCluster":    {acls: []kfake.ACL{all}, err: kerr.ClusterAuthorizationFailed},
	}
	opts := []kfake.Opt{kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs()}
	for name, u := range users {
		opts = append(opts, kfake.User("PLAIN", name, "secret", u.acls...))
	}
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for name, u := range users {
		cl, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(plain.Auth{User: name, Pass: "secret"}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		if hidden, err := HiddenTopics(t.Context(), cl); hidden != u.hidden || !errors.Is(err, u.err) {
			t.Errorf("%s: %q, %v; want %q, %v", name, hidden, err, u.hidden, u.err)
		}
		cl.Close()
	}
}
