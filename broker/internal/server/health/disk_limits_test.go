package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine"
)

func TestDiskLimitProblems(t *testing.T) {
	if got := diskLimitProblems(engine.DiskStatus{Limits: engine.DiskLimits{BytesPerSecond: 125e6}, LoadBytesPerSecond: 40e6}); got != nil {
		t.Errorf("a load that fits: %v", got)
	}
	for _, x := range []struct {
		has       int64
		estimated bool
		want      string
	}{
		{0, false, "; provision more throughput or add brokers, and set disk.throughput.bytes.per.second and disk.iops"},
		{5e6, true, ", and the disk has about 5.0 MB/s; provision"},
		{125e6, false, ", and the disk has 125 MB/s; provision"},
		{1e9, false, "; disk.throughput.bytes.per.second states 1000 MB/s, so check it"},
	} {
		got := diskLimitProblems(engine.DiskStatus{Limits: engine.DiskLimits{BytesPerSecond: x.has}, Estimated: x.estimated,
			LoadBytesPerSecond: 80e6, NeededBytesPerSecond: 177_777_777})
		if len(got) != 1 || !strings.Contains(fmt.Sprint(got), "80 MB/s needs a disk throughput of at least 178 MB/s"+x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}
