package broker

import "github.com/streambus/streambus/broker/internal/config"

// Config is a broker's validated, immutable configuration.
type Config = config.Config

// ConfigSources are the inputs of LoadConfig, in ascending precedence: the development profile (Dev), a File, the
// environment (Environ), key=value pairs (Set) and the data directory (DataDir). Keys are Kafka's, and
// `streambus config docs` lists them.
type ConfigSources = config.Sources

// ErrConfig is wrapped by all errors about a configuration.
var ErrConfig = config.ErrInvalid

// LoadConfig reads and validates a configuration. Its error wraps ErrConfig and lists every problem.
func LoadConfig(s ConfigSources) (*Config, error) { return config.Load(s) }
