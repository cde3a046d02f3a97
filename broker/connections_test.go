package broker

import "testing"

func TestConnectionsLeaveFilesToTheLogs(t *testing.T) {
	for _, c := range []struct {
		limit             uint64
		open, conns, want int
	}{
		{1 << 20, 100, 0, 786357}, // a quarter is left
		{200, 20, 0, 116},         // and leastFiles at the least
		{200, 120, 100, 116},      // open connections have their place already
		{200, 199, 10, 1},         // one is let in, whoever must mend it
		{1<<64 - 1, 20, 0, 805306353},
	} {
		if got := allowedConnections(c.limit, c.open, c.conns); got != c.want {
			t.Errorf("%d files at most, %d open, %d of them connections: room for %d, want %d", c.limit, c.open, c.conns, got, c.want)
		}
	}
}
