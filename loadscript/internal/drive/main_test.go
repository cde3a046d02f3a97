package drive

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(8)
	goleak.VerifyTestMain(m)
}
