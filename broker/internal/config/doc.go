// Package config defines the settings of the broker, of topics and of groups, with Kafka's names. It loads the broker's
// static configuration, overlays dynamic settings (Live), and builds the responses to DescribeConfigs.
//
// kafka.tsv holds the types, defaults and limits of Kafka's broker settings, as broker/clients/java/Settings.java
// prints them. noeffect.txt says why most of them have no effect here.
//
// The package knows names, types, limits and sources, but not what a setting does. Package broker copies the values
// into each component's Options.
//
// # Sources, in order of precedence
//
//	--set key=value, --data-dir      the command line
//	STREAMBUS_KEY=value              the environment, by Kafka's underscore rule: _ is '.', __ is '_', ___ is '-'
//	streambus.yaml, *.properties     the --config file; keys may be nested or dotted
//	KAFKA_KEY=value                  the variables of Kafka's images
//	--dev                            the development profile
//	the default                      in the container image, that of the HTTP listeners follows the Kafka listener
//
// A YAML list is equivalent to Kafka's comma-separated string.
//
// # Invariants
//
//	C1  An unknown key is an error that names the file, the line and the nearest known key. All of Kafka's settings
//	    are known, so a server.properties loads unchanged. A setting without effect is stored, described and
//	    reported once (Config.Unused). A value that requests an unsupported feature is rejected. Only keys that
//	    Kafka 4 itself does not document are ignored. An unknown environment variable is a warning, unless it is a
//	    misspelled setting.
//	C2  A Config from Load holds a value of the right type and range for every key in Defs.
//	C3  Load reports all errors at once.
//	C4  A sensitive value is never printed or described.
//	C5  A View is immutable. It ignores dynamic settings that are unknown or invalid.
//
// Live.mu is held while watchers are called; it is the innermost lock.
package config
