package topics

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// SchemasTopic stores a schema registry. It is an ordinary topic, which an external registry may use, until the setting
// schema.registry.managed hands it to the built-in one.
const SchemasTopic = "_schemas"

const (
	managedKey   = "schema.registry.managed"
	takeoversKey = "schema.registry.takeovers"
)

// ErrManaged reports an operation that could corrupt the built-in schema registry (Kafka: POLICY_VIOLATION).
var ErrManaged = fmt.Errorf("%w: %s belongs to the built-in schema registry; to release it, set %s=false on the topic",
	ErrPolicy, SchemasTopic, managedKey)

// Managed reports whether the built-in schema registry is the only writer of a topic.
func Managed(v *config.View, t *meta.Topic) bool {
	return t.Name == SchemasTopic && v.Topic(t.Settings, managedKey).On && !v.Topic(t.Settings, mirrorKey).On
}

// Takeovers returns how often SchemasTopic has been cut over without verification.
func Takeovers(v *config.View, t *meta.Topic) int32 {
	return int32(v.Topic(t.Settings, takeoversKey).Num)
}

// countTakeover returns a topic's next stored settings, with one more takeover if they end the mirroring of SchemasTopic.
func countTakeover(v *config.View, t *meta.Topic, next map[string]string) map[string]string {
	if t.Name != SchemasTopic || !v.Topic(t.Settings, mirrorKey).On || v.Topic(next, mirrorKey).On {
		return next
	}
	return meta.WithDefault(next, takeoversKey, strconv.Itoa(int(Takeovers(v, t))+1))
}

// AllowsUncleanElection reports whether the controller may elect an out-of-sync replica on its own.
func AllowsUncleanElection(v *config.View, t *meta.Topic) bool {
	return v.Topic(t.Settings, "unclean.leader.election.enable").On && !Managed(v, t)
}

// SchemaRules are a topic's subject name strategies for schema validation. An empty one disables the validation.
type SchemaRules struct{ Key, Value string }

// Enabled reports whether keys or values are validated.
func (r *SchemaRules) Enabled() bool { return r.Key != "" || r.Value != "" }

func schemaRulesOf(v *config.View, set map[string]string) SchemaRules {
	strategy := func(enableKey, strategyKey string) string {
		if !v.Topic(set, enableKey).On {
			return ""
		}
		return config.SubjectStrategy(v.Topic(set, strategyKey))
	}
	return SchemaRules{
		Key:   strategy("confluent.key.schema.validation", "confluent.key.subject.name.strategy"),
		Value: strategy("confluent.value.schema.validation", "confluent.value.subject.name.strategy"),
	}
}

// checkSchemaSettings returns what is wrong with a topic's settings for the schema registry, or "".
func checkSchemaSettings(v *config.View, name string, partitions int, set map[string]string) string {
	managed, rules := v.Topic(set, managedKey).On, schemaRulesOf(v, set)
	if _, counts := set[takeoversKey]; counts && name != SchemasTopic {
		return fmt.Sprintf("%s applies only to the topic %s", takeoversKey, SchemasTopic)
	}
	if !managed && !rules.Enabled() {
		return ""
	}
	_, uncleanSet := set["unclean.leader.election.enable"]
	switch {
	case !managed:
	case name != SchemasTopic:
		return fmt.Sprintf("%s applies only to the topic %s", managedKey, SchemasTopic)
	case partitions != 1:
		return fmt.Sprintf("the schema registry needs %s to have one partition, not %d", name, partitions)
	case !slices.Equal(v.Topic(set, "cleanup.policy").Items, []string{"compact"}) || set["cleanup.policy"] == "":
		return fmt.Sprintf("the schema registry needs cleanup.policy=compact on %s, or retention would delete schemas", name)
	case uncleanSet && v.Topic(set, "unclean.leader.election.enable").On:
		return "the schema registry does not allow unclean leader elections, which could assign a schema ID twice"
	}
	return ""
}

// EnsureSchemas returns SchemasTopic, and creates it for the built-in schema registry if it does not exist. Errors:
// those of Create.
func (m *Manager) EnsureSchemas(ctx context.Context) (*Topic, error) {
	if t := m.Topic(SchemasTopic); t != nil {
		return t, nil
	}
	t, err := m.Create(ctx, Spec{Name: SchemasTopic, Internal: true, Partitions: 1, Settings: map[string]string{
		meta.DefaultPrefix + managedKey: "true", "cleanup.policy": "compact", "segment.bytes": "104857600",
	}})
	// The topic also exists if the creation failed because a concurrent request created it.
	if other := m.Topic(SchemasTopic); other != nil {
		return other, nil
	}
	return t, err
}
