package meta

// The broker does not call these. They let the simulator and the tests of other packages build and inspect images.

// Clustered reports whether this is a cluster's metadata. If not, Topic.Replicas and Registered are empty.
func (i *Image) Clustered() bool { return i.clustered }

// NewTopic creates a topic with its partitions, as Topics.CreatePlaced does.
func NewTopic(id UUID, name string, settings map[string]string, placed ...Placement) []Change {
	return append([]Change{{record{kind: topicCreated, id: id, name: name, partitions: uint32(len(placed)),
		settings: settings}}}, Place(id, placed...)...)
}

// RemoveTopic deletes a topic, as Topics.Delete does.
func RemoveTopic(id UUID) Change { return Change{record{kind: topicDeleted, id: id}} }

// SetLevel sets a feature's level, without the checks of UpdateFeatures.
func SetLevel(feature string, level int16) Change {
	return Change{record{kind: featureLevel, name: feature, level: uint16(level)}}
}
