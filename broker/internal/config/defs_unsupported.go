package config

import (
	"slices"
	"strings"
)

// absentDefs are Kafka settings with values that request an unsupported feature. Those values are rejected: ignoring
// them would let an operator believe that, for example, a policy is enforced.
var absentDefs = []Def{
	{Name: "alter.config.policy.class.name", Kind: Class, Nullable: true, Importance: Low,
		Check: none(noClasses + "only ACLs restrict changes of settings"),
		Doc:   "The Java class that validates changes of settings. Not supported."},
	{Name: "client.quota.callback.class", Kind: Class, Nullable: true, Importance: Low,
		Check: none(noClasses + "quotas are set by user and client ID"),
		Doc:   "The Java class that computes quotas. Not supported."},
	{Name: "config.providers", Kind: List, Importance: Low, Dynamic: true,
		Check: none("variables like ${file:...} are not resolved; write the values out, or set them in the environment: STREAMBUS_NUM_PARTITIONS is num.partitions"),
		Doc:   "The providers that resolve variables like ${file:...}. Not supported, so it must be empty."},
	{Name: "create.topic.policy.class.name", Kind: Class, Nullable: true, Importance: Low,
		Check: none(noClasses + "only ACLs restrict topic creation"),
		Doc:   "The Java class that validates new topics. Not supported."},
	{Name: "process.roles", Kind: List, Nullable: true, Importance: High, Check: checkRoles, NoEffect: embeddedController,
		Doc: "The roles of a node: broker, controller, or both."},
	{Name: "transaction.two.phase.commit.enable", Kind: Bool, Default: "false", Importance: Low,
		Check: only("false", "two-phase commit (KIP-939) is not supported: transactions time out after transaction.max.timeout.ms; remove the setting"),
		Doc:   "Enables two-phase commit (KIP-939), in which transactions have no timeout. Not supported, so only false is accepted."},
}

const noClasses = "Java classes cannot be loaded; remove the setting, but note that "

func none(why string) func(Value) string {
	return func(v Value) string {
		if v.Raw != "" {
			return why
		}
		return ""
	}
}

func only(word, why string) func(Value) string {
	return func(v Value) string {
		if !strings.EqualFold(v.Raw, word) {
			return why
		}
		return ""
	}
}

func checkRoles(v Value) string {
	if problem := someOf("broker", "controller")(v); problem != "" {
		return problem
	}
	if len(v.Items) > 0 && !slices.Contains(v.Items, "broker") {
		return "dedicated controllers are not supported; use the configuration of a broker, or of a node with both roles"
	}
	return ""
}

// unitDefs are alternative names and units of other settings. Each applies only if the main setting is not set.
var unitDefs = []Def{
	{Name: "broker.id", Kind: Int, Default: "-1", Importance: High,
		Doc: "The name of node.id before Kafka 3. It applies if node.id is not set, and always shows the same value."},
	{Name: "log.dir", Kind: List, Nullable: true, Importance: High, Check: checkLogDirs, Doc: "The same as log.dirs."},
	{Name: "log.retention.hours", Kind: Int, Default: "168", Importance: High, Doc: "log.retention.ms in hours."},
	{Name: "log.retention.minutes", Kind: Int, Nullable: true, Importance: High, Doc: "log.retention.ms in minutes."},
	{Name: "log.roll.hours", Kind: Int, Default: "168", Lo: 1, Hi: maxInt32, Importance: High, Doc: "log.roll.ms in hours."},
	{Name: "log.roll.jitter.hours", Kind: Int, Default: "0", Lo: 0, Hi: maxInt32, Importance: High, Doc: "log.roll.jitter.ms in hours."},
}
