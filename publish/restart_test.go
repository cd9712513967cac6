package publish

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestCheckOfAUnitThatNothingRestartsIsWarnedOf(t *testing.T) {
	var warnings []string
	p := &Publisher{Warn: func(message, _ string) { warnings = append(warnings, message) }}
	checks := []api.HealthCheck{{Kind: api.CheckUnit, Target: "shop.service"}, {Kind: api.CheckUnit, Target: "printer"}}
	p.warnOfOldProcess(&api.Install{Checks: checks, Restart: []string{"shop"}})
	p.warnOfOldProcess(&api.Install{Checks: checks, Type: api.InstallDeb})
	require.Equal(t, []string{"nothing restarts printer, so its check sees only the old process"}, warnings)
}
