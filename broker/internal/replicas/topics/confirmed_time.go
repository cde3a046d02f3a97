package topics

import (
	"fmt"
	"strconv"
	"time"

	"github.com/streambus/streambus/internal/steady"
)

// ConfirmedTimeKey is the broker setting by which an operator confirms that a time has been reached.
const ConfirmedTimeKey = "clock.confirmed.ms"

// checkConfirmedTime returns why the brokers would ignore a newly confirmed time, or "".
func checkConfirmedTime(now time.Time, before, after map[string]string) (fault string) {
	ms, err := strconv.ParseInt(after[ConfirmedTimeKey], 10, 64)
	if err != nil || after[ConfirmedTimeKey] == before[ConfirmedTimeKey] {
		return ""
	}
	if ahead := time.UnixMilli(ms).Sub(now); ahead > steady.MaxSkew {
		return fmt.Sprintf("%s is %v ahead of the broker's time, %s; correct the clock that is wrong, and confirm the time again",
			ConfirmedTimeKey, ahead.Round(time.Second), now.UTC().Format(time.RFC3339))
	}
	return ""
}
