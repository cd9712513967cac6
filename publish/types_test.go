package publish

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust/trusttest"
)

func TestFirstPayloadOfANewTypeWarns(t *testing.T) {
	repo := trusttest.NewRepository(t)
	var warnings []string
	p := &Publisher{Keys: repo.Keys(), Warn: func(message, _ string) { warnings = append(warnings, message) }}
	for i, how := range []api.Install{
		{Type: api.InstallDeb}, {Type: api.InstallRAUC}, {Type: api.InstallRAUC}, {Type: api.InstallMSI}, {Type: api.InstallMSI, Product: "Browser"},
	} {
		target := trusttest.Target("app", strings.Repeat("1", i+1), "app", []byte("payload"), "0123456789abcdef0123456789abcdef01234567", 1<<18)
		target.Custom.Install = &how
		p.warnOfType(repo.Targets(), target, func() bool { return false })
		p.warnOfType(repo.Targets(), target, func() bool { return true })
		repo.PublishTarget(target)
	}
	require.Len(t, warnings, 3)
	require.Contains(t, warnings[0], "type rauc: from now on a CLI of 0.2.0 or earlier")
	require.Contains(t, warnings[2], "type msi with --product: from now on a CLI of 0.3.0 or earlier")
}

// The warning and the manual name each type that a released CLI does not know.
func TestTypesOfReleasedVersions(t *testing.T) {
	manual, err := os.ReadFile("../docs/operations/upgrade.md")
	require.NoError(t, err)
	for _, kind := range api.InstallTypes {
		last := ""
		for _, release := range []struct{ version, commit string }{{"0.1.0", "d6536bc"}, {"0.2.0", "993e4e2"}, {"0.3.0", "1fa3513"}} {
			exports, err := os.ReadFile("../e2e/compat/versions/" + release.commit + "/exports.txt")
			require.NoError(t, err)
			if !strings.Contains(string(exports), `InstallType = "`+string(kind)+`"`) {
				last = release.version
			}
		}
		require.Equal(t, last, lastWithout(kind), kind)
		if last != "" {
			require.Regexp(t, `\| a CLI of `+last+".*`"+string(kind)+"`", string(manual))
		}
	}
}
