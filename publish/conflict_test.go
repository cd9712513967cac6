package publish

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/trusttest"
)

func TestConflictSaysWhatDiffers(t *testing.T) {
	p := &Publisher{Keys: trusttest.NewRepository(t).Keys()}
	target := func(file, content string, install *api.Install) []trust.Target {
		one := trusttest.Target("app", "1", file, []byte(content), "0123456789abcdef0123456789abcdef01234567", 1<<18)
		one.Custom.Install = install
		return []trust.Target{one}
	}
	current, err := p.signed(nil, target("app", "a", nil))
	require.NoError(t, err)
	checked := &api.Install{Checks: []api.HealthCheck{{Kind: "unit", Target: "app.service"}}, CheckWithin: api.Duration(time.Minute)}
	for want, ts := range map[string][]trust.Target{
		"with different content":                                   target("app", "b", checked),
		"with the same file, but differs in: file name":            target("other", "a", nil),
		"with the same file, but differs in: checks, check within": target("app", "a", checked),
	} {
		_, err := p.signed(current, ts)
		require.ErrorContains(t, err, want)
		require.Equal(t, api.CodeConflict, api.CodeOf(err))
	}
}
