package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
)

// A BootstrapTopic is an item of bootstrap.topics.
type BootstrapTopic struct {
	Name                    string
	Partitions, Replication int    // -1: the cluster's default
	CleanupPolicy           string // may be empty
}

var bootstrapTopic = regexp.MustCompile(`^([\w.-]{1,249})(?::([1-9]\d{0,8}|-1|)(?::([1-9]\d{0,3}|-1|)(?::(compact|delete))?)?)?$`)

func checkBootstrapTopics(v Value) string {
	for _, item := range v.Items {
		if !bootstrapTopic.MatchString(item) {
			return fmt.Sprintf("%q must be NAME[:PARTITIONS[:REPLICAS[:compact]]], and commas must separate the topics", item)
		}
	}
	return ""
}

// BootstrapTopics returns the topics that the broker creates at startup.
func (c *Config) BootstrapTopics() (all []BootstrapTopic) {
	for _, item := range c.Value("bootstrap.topics").Items {
		m := bootstrapTopic.FindStringSubmatch(item) // Load has checked it
		partitions, _ := strconv.Atoi(cmp.Or(m[2], "-1"))
		replication, _ := strconv.Atoi(cmp.Or(m[3], "-1"))
		all = append(all, BootstrapTopic{m[1], partitions, replication, m[4]})
	}
	return all
}
