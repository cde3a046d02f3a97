package admin

import (
	"cmp"
	"testing"
)

func TestWeaknesses(t *testing.T) {
	t.Parallel()
	type ids = []int32
	for name, c := range map[string]struct {
		topic, minISR      string
		replicas, removing ids
		third              Node // the disk and the cordon of broker 3
		full               nameList
		want               []string
	}{
		"none":                      {replicas: ids{1, 2, 3}, third: Node{Disk: 85}},
		"one replica":               {replicas: ids{1}, want: []string{"Topic t has only one replica"}},
		"as many as min ISR":        {replicas: ids{1, 2}, want: []string{"Topic t has no more replicas than min.insync.replicas"}},
		"below the default":         {replicas: ids{1, 2}, minISR: "1", want: []string{"Topic t has fewer replicas than default"}},
		"an internal topic's own":   {topic: "__consumer_offsets", replicas: ids{1, 2}, minISR: "1"},
		"a rack is unused":          {replicas: ids{1, 2, 4}, want: []string{"Partition t-0 has several replicas in one rack"}},
		"and is being moved to":     {replicas: ids{1, 2, 3, 4}, removing: ids{4}},
		"or has a cordoned broker":  {replicas: ids{1, 2, 4}, third: Node{Cordoned: true}, want: []string{"Broker 3 is cordoned"}},
		"a disk fills":              {replicas: ids{1, 2, 3}, third: Node{Disk: 86}, want: []string{"disk of broker 3 is more than 85% full"}},
		"a full one is named apart": {replicas: ids{1, 2, 3}, third: Node{Disk: 100}, full: nameList{"3"}},
	} {
		nodes, topic := nodesOf("a b c a"), cmp.Or(c.topic, "t")
		nodes[2].Disk, nodes[2].Cordoned = c.third.Disk, c.third.Cordoned
		w := findWeaknesses(nodes, onePartition(topic, c.replicas, c.replicas), map[partitionKey]reassignment{{topic, 0}: {removing: c.removing}},
			map[string]map[string]string{topic: {minISR: cmp.Or(c.minISR, "2")}}, 3)
		checkWarnings(t, name, w.warnings(nodes, c.full), c.want)
	}
}
