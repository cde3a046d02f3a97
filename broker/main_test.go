package broker_test

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
