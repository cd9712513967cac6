package artifacts

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestFlagsOfRollbackAndContact(t *testing.T) {
	const short = api.Duration(2 * time.Second)
	for flags, want := range map[string]api.Install{
		"--no-rollback":                     {Type: api.InstallFile, Irreversible: true},
		"--no-rollback --type deb":          {Type: api.InstallDeb, Irreversible: true, NoRollback: true},
		"--check-within 2s":                 {Type: api.InstallFile, CheckWithin: short},
		"--check-within 2s --check contact": {Type: api.InstallFile, CheckWithin: short, ContactWithin: short},
	} {
		var given InstallFlags
		f := pflag.NewFlagSet("publish", pflag.ContinueOnError)
		given.add(f)
		require.NoError(t, f.Parse(strings.Fields(flags)))
		how, err := given.Install()
		require.NoError(t, err)
		require.NoError(t, how.Validate())
		require.Equal(t, want, *how, flags)
	}
}
