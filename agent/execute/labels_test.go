package execute

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/trust/pki"
)

// Labels are changed on the machine only, and signed constraints use the new ones at
// once.
func TestRelabel(t *testing.T) {
	m := newMachine(t)
	_, err := identity.Relabel(m.dir, map[string]string{"ring": "early"}, nil)
	require.Equal(t, api.CodeNotFound, api.CodeOf(err), "nothing is enrolled here")
	require.NoError(t, os.MkdirAll(filepath.Join(m.dir, "identity"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(m.dir, "identity", pki.KeyFile), nil, 0o600))
	_, err = identity.Relabel(m.dir, map[string]string{"ring": "late"}, nil)
	require.NoError(t, err)
	m.shelf.add("1.0")
	target := m.shelf.signed["app/1.0"]
	target.Custom.For = &api.TargetFor{Labels: map[string]string{"ring": "early"}}
	m.shelf.signed["app/1.0"] = target
	require.Equal(t, api.ErrorVerify, m.install("1.0").Failure.Class)

	labels, err := identity.Relabel(m.dir, map[string]string{"ring": "early", "floor": "2"}, []string{"none"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"ring": "early", "floor": "2"}, labels)
	require.Equal(t, api.StateSucceeded, m.install("1.0").State)
	_, err = identity.Relabel(m.dir, map[string]string{"a b": "c"}, nil)
	require.Equal(t, api.CodeInvalid, api.CodeOf(err))
}
