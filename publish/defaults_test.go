package publish

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/nodetest"
	"redflag/trust/signing"
)

func TestDefaultsOfAVersion(t *testing.T) {
	t.Parallel()
	n, dir := nodetest.Start(t), t.TempDir()
	keys, err := InitTrust(t.Context(), n.Operator, filepath.Join(dir, "keys"), signing.Plan{}, signing.Options{})
	require.NoError(t, err)
	file := filepath.Join(dir, "app")
	require.NoError(t, os.WriteFile(file, []byte("app"), 0o600))
	var signed *api.Install
	p := &Publisher{Client: n.Operator, Keys: keys, Installs: func(how *api.Install) { signed = how }}
	signWithoutDefaults := func(version string, how *api.Install) {
		parts, err := p.parts(t.Context(), t.TempDir(), file, "app", version, how)
		require.NoError(t, err)
		_, err = p.publishParts(t.Context(), parts)
		require.NoError(t, err)
	}

	const usual, short = api.Duration(10 * time.Minute), api.Duration(time.Minute)
	for version, c := range map[string]struct {
		given   *api.Install
		contact api.Duration
	}{
		"1": {nil, usual},
		"2": {&api.Install{CheckWithin: short}, usual},
		"3": {&api.Install{StepTimeout: short}, short},
		"4": {&api.Install{ContactWithin: short}, short},
		"5": {&api.Install{Irreversible: true}, 0},
	} {
		for range 2 {
			_, err := p.File(t.Context(), file, "app", version, c.given)
			require.NoError(t, err, version)
			require.Equal(t, c.contact, signed.ContactWithin, version)
		}
	}

	for version, want := range map[string]string{"4": "", "4.1": "", "5.1": "5", "5.2": "5"} {
		_, err := p.File(t.Context(), file, "app", version, &api.Install{ContactWithin: short})
		require.NoError(t, err, version)
		require.Equal(t, want, signed.NoReturnBefore, version)
	}

	signWithoutDefaults("6", nil)
	_, err = p.File(t.Context(), file, "app", "6", nil)
	require.NoError(t, err, "a repeat is no conflict")
	require.Nil(t, signed)
	_, err = p.File(t.Context(), file, "app", "6", &api.Install{Irreversible: true})
	require.ErrorContains(t, err, "differs in: irreversible")

	reversible := &api.Install{Type: api.InstallDeb, NoRollback: true}
	signWithoutDefaults("7", reversible)
	kept, err := p.withDefaults(t.Context(), "app", "7", &api.Install{Type: api.InstallDeb, NoRollback: true, Irreversible: true})
	require.NoError(t, err)
	require.Equal(t, reversible, kept)
}
