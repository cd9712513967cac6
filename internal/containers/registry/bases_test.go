package registry

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func layer(name string, size int64) api.Content { return api.Content{SHA256: name, Size: size} }

func TestBasesOf(t *testing.T) {
	earlier := []api.Content{layer("system", 28e6), layer("modules", 5e6), layer("program", 6e6)}
	image := []api.Content{layer("system", 28e6), layer("fonts", 27e6), layer("modules 2", 5.1e6), layer("program 2", 5.9e6), layer("settings", 1e5)}
	for i, want := range [][]api.Content{nil, nil, earlier[1:2], earlier[2:], nil} {
		require.Equal(t, want, BasesOf(image, i, [][]api.Content{image, earlier}, nil))
	}
}

func TestBasesOfARenamedImage(t *testing.T) {
	image := []api.Content{layer("system", 28e6), layer("program 2", 6e6)}
	before, unrelated := []api.Content{image[0], layer("program", 5e6)}, []api.Content{layer("alpine", 3e6), layer("proxy", 6e6)}
	others := [][]api.Content{unrelated, before}
	require.Equal(t, []api.Content{before[1], unrelated[1]}, BasesOf(image, 1, [][]api.Content{image}, others))
	require.Equal(t, before[1:], BasesOf(image, 1, [][]api.Content{before}, others), "its own repository is enough")
	require.Empty(t, BasesOf(image, 0, nil, [][]api.Content{{layer("database", 40e6)}}), "nothing says that the two are related")
}
