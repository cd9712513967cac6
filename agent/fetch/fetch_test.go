package fetch

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/meter"
	"redflag/internal/registry"
)

func TestOnlyPublicLayersMayGoBackToANode(t *testing.T) {
	sum := strings.Repeat("a", 64)
	object := api.ImageObject{Registry: "registry.example", Repository: "shop", Kind: api.ImageBlobs, Reference: "sha256:" + sum}
	layer := api.Content{SHA256: sum, Size: 1, Origins: []string{object.URL()}}
	var m *Mirror
	anonymous := m.ForCommand(t.Context(), meter.Images, &Origin{})
	require.True(t, isCommon(anonymous, layer, hint{}, "n1"))

	require.False(t, isCommon(registry.WithToken(anonymous, "Bearer secret"), layer, hint{}, "n1"))
	require.False(t, isCommon(m.ForCommand(t.Context(), meter.Images, &Origin{Private: true}), layer, hint{}, "n1"), "the machine has a login")
	require.False(t, isCommon(anonymous, layer, hint{}, "stick"))
	require.False(t, isCommon(t.Context(), layer, hint{}, "n1"), "a neighbour has asked for it")
}
