package identity

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/trusttest"
)

// TestRootMayComeLater enrols before the cluster has a root. Later only the pinned root
// is accepted.
func TestRootMayComeLater(t *testing.T) {
	repo := trusttest.NewRepository(t)
	dir := t.TempDir()
	var served []byte
	fetch := func(ctx context.Context, name string, limit int64) ([]byte, error) {
		switch {
		case name == "1.root.json" && served == nil:
			return nil, api.Errorf(api.CodeNotFound, "there is no root")
		case name == "1.root.json":
			return served, nil
		default:
			return repo.Fetch(ctx, name, limit)
		}
	}
	s := NewTargets(dir, fetch, nil)
	require.NoError(t, s.pinRoot(trust.RootHash(repo.Root()), nil))
	_, err := s.Target(t.Context(), "app/1.0")
	require.ErrorContains(t, err, "no trusted root")
	require.Equal(t, api.ErrorVerify, api.ClassOf(err))

	served = trusttest.NewRepository(t).Root()
	_, err = s.Target(t.Context(), "app/1.0")
	require.ErrorContains(t, err, "the pinned hash is")
	require.Equal(t, api.ErrorVerify, api.ClassOf(err))

	served = repo.Root()
	_, err = s.Target(t.Context(), "app/1.0")
	require.ErrorIs(t, err, trust.ErrUnknownTarget)
}
