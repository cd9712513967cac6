package registry

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestBaseOf(t *testing.T) {
	layer := func(name string, size int64) api.Content { return api.Content{SHA256: name, Size: size} }
	earlier := []api.Content{layer("system", 28e6), layer("modules", 5e6), layer("program", 6e6)}
	image := []api.Content{layer("system", 28e6), layer("fonts", 27e6), layer("modules 2", 5.1e6), layer("program 2", 5.9e6), layer("settings", 1e5)}
	var bases []string
	for i := range image {
		base, _ := BaseOf(image, i, earlier)
		bases = append(bases, base.SHA256)
	}
	require.Equal(t, []string{"", "", "modules", "program", ""}, bases)
}
