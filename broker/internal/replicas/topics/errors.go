package topics

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/config"
)

// Errors of this package, with the Kafka error codes that package api maps them to.
var (
	ErrName           = errors.New("invalid topic name")                                       // INVALID_TOPIC_EXCEPTION
	ErrPartitions     = errors.New("invalid number of partitions")                             // INVALID_PARTITIONS
	ErrAssignment     = errors.New("invalid replica assignment")                               // INVALID_REPLICA_ASSIGNMENT
	ErrSetting        = config.ErrSetting                                                      // INVALID_CONFIG
	ErrChange         = config.ErrChange                                                       // INVALID_REQUEST
	ErrResource       = errors.New("unknown config resource")                                  // INVALID_REQUEST
	ErrExists         = errors.New("topic already exists")                                     // TOPIC_ALREADY_EXISTS
	ErrDirConflict    = errors.New("conflicting directory in the data directory")              // KAFKA_STORAGE_ERROR
	ErrNoTopic        = errors.New("no such topic")                                            // UNKNOWN_TOPIC_OR_PARTITION
	ErrPartition      = errors.New("no such partition")                                        // UNKNOWN_TOPIC_OR_PARTITION
	ErrOffline        = errors.New("partition is offline")                                     // KAFKA_STORAGE_ERROR
	ErrInternal       = errors.New("operation is not allowed on an internal topic")            // INVALID_TOPIC_EXCEPTION
	ErrPolicy         = errors.New("topic policy violation")                                   // POLICY_VIOLATION
	ErrOffset         = errors.New("offset is out of range")                                   // OFFSET_OUT_OF_RANGE
	ErrReplicaTimeout = errors.New("timed out waiting for the replicas to delete the records") // REQUEST_TIMED_OUT

	// REQUEST_TIMED_OUT
	ErrNotApplied = errors.New("the change is committed, but this broker has not applied it yet; see the broker's log")
)
