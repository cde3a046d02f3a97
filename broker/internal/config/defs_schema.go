package config

import "strings"

// The subject name strategies of schema validation.
const (
	TopicNameStrategy       = "TopicNameStrategy"
	RecordNameStrategy      = "RecordNameStrategy"
	TopicRecordNameStrategy = "TopicRecordNameStrategy"
)

// strategyPackage is the Java package with which Confluent's settings name a strategy.
const strategyPackage = "io.confluent.kafka.serializers.subject."

// SubjectStrategy returns the strategy that a setting names.
func SubjectStrategy(v Value) string { return strings.TrimPrefix(v.Raw, strategyPackage) }

func subjectStrategy(v Value) string {
	return oneOf(TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy)(Value{Raw: SubjectStrategy(v)})
}
