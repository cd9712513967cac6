package daemon

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestJoinOutlastsWhatPasses(t *testing.T) {
	for name, c := range map[string]struct {
		code          api.Code
		lasts, within time.Duration
		joins         bool
	}{
		"an election":   {api.CodeUnavailable, 8 * time.Second, electionPatience, true},
		"a closed port": {api.CodeUnavailable, time.Hour, electionPatience, false},
		"a rate limit":  {api.CodeRateLimited, time.Minute, nodePatience, true},
		"no end":        {api.CodeBehind, time.Hour, nodePatience, false},
		"a wrong token": {api.CodeDenied, time.Hour, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := repeatJoin(t.Context(), io.Discard, func() error {
				if time.Since(start) < c.lasts {
					return api.Errorf(c.code, "refused")
				}
				return nil
			})
			require.Equal(t, c.joins, err == nil, name)
			require.LessOrEqual(t, time.Since(start), c.within, name)
		})
	}
}

func TestOnlyTheTokenLeavesTheEnvironment(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.env")
	require.NoError(t, removeToken(file))
	require.NoFileExists(t, file)
	require.NoError(t, os.WriteFile(file, []byte("REDFLAG_TOKEN=rf1.a\nHTTPS_PROXY=proxy\nREDFLAG_TOKEN=\"rf1.b\"\n"), 0o600))
	require.NoError(t, removeToken(file))
	env, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "HTTPS_PROXY=proxy\n", string(env))
}
