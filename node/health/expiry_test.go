package health

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// Rounds of checks can overlap, and a clock can be set back. Neither repeats a warning.
func TestAlarmIsNotRepeatedForAnEarlierTime(t *testing.T) {
	var logs strings.Builder
	mon := &Monitor{log: hclog.New(&hclog.LoggerOptions{Output: &logs})}
	ca := expiry{what: "the cluster's CA", at: time.Now()}
	for _, left := range []time.Duration{8 * day, 6 * day, 8 * day, 6 * day} {
		mon.logAlarms([]expiry{ca}, ca.at.Add(-left))
	}
	require.Equal(t, 2, strings.Count(logs.String(), "expires soon"), logs.String())
}
