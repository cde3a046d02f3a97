// Package topics reconciles this broker's open partitions with the metadata, and applies dynamic configuration.
//
// It validates names, partition counts and settings, orders the steps of creating, changing and deleting a topic, and
// translates topic settings into log options (settings.go) and validation rules for producers (package admit). The
// settings of tiered storage and its check at an election are in tier.go. The metadata is in package meta, replicas are
// in partition, and setting definitions are in config. This package knows no protocol message.
//
// # Changes and crash recovery
//
//	create: persist topicCreated  ──▶ create the logs ──▶ publish          crash: the next Open creates the logs
//	delete: persist topicDeleted  ──▶ delete the logs ──▶ persist dropped  crash: the next Open deletes the logs
//	grow:   persist partitionsSet ──▶ create the logs ──▶ publish          crash: the next Open creates the logs
//	alter:  persist all settings  ──▶ publish ──▶ update the open logs ──▶ notify watchers
//
// # Invariants
//
//	T1  A topic or partition is visible only when its metadata record is durable, and each local replica is open or
//	    marked as offline.
//	T2  A log is deleted only when a durable record says that its topic was deleted, to roll back a failed creation, or
//	    as the gate of package reconcile allows. An orphan log, which no record mentions, is kept and reported: losing
//	    metadata must not lose the data too.
//	T3  A new topic or partition never starts with the data of an old one.
//	T4  A corrupt partition goes offline; the broker and the other partitions keep running.
//	T5  A Topic is immutable. After a change its holder still sees the old settings, and the same partitions.
//	T6  When an alter call returns, the new settings are in effect in the validation rules and in the logs.
//
// # Types
//
//	Manager            validates changes to topics and passes them to its backend
//	standaloneBackend  on a single broker, records a change and applies it immediately
//	clusterBackend     in a cluster, writes a change to the metadata log and waits for the reconciler
//	reconciler         applies each new metadata image to this broker's topics, as package reconcile decides
//	replicaManager     opens and removes this broker's replicas, and sets their roles
//	Configs            describes, validates and applies dynamic settings
//	Catalog            the visible topics, for lookups and watchers
//	Feed               the changes of all topics, for a reader that polls
//
// # Locks
//
// Creating, deleting or growing a topic locks its name (Manager.names) until the logs are created or deleted; other
// topics do not wait for that. The catalog lock (Catalog.token) comes next. It is held to change the view, and for a
// whole alter call, I/O included. Lookups take no lock. Under it come, in this order, Catalog.watchMu and config.Live's
// lock, each held while its watchers are called. progress.mu is a leaf lock.
package topics
