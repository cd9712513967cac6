package install

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/process"
	"redflag/internal/base/backoff"
)

// The gate ends in the middle of a round. That round counts only if a check hangs in it.
func TestGateTellsASlowCheckFromOneThatHangs(t *testing.T) {
	for want, rounds := range map[string][]time.Duration{
		"no licence":        {3 * time.Second, 3 * time.Second, 3 * time.Second},
		"deadline exceeded": {time.Second, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := retryChecks(t.Context(), 10*time.Second, &process.Tail{}, func(ctx context.Context, _ io.Writer) error {
				if !backoff.Sleep(ctx, rounds[0]) {
					return ctx.Err()
				}
				rounds = rounds[1:]
				return errors.New("no licence")
			})
			require.ErrorContains(t, err, want)
		})
	}
}
