package fetch

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
)

func TestOnlyPublicLayersMayGoBackToANode(t *testing.T) {
	sum := strings.Repeat("a", 64)
	object := api.ImageObject{Registry: "registry.example", Repository: "shop", Kind: api.ImageBlobs, Reference: "sha256:" + sum}
	layer := api.Content{SHA256: sum, Size: 1, Origins: []string{object.URL()}}
	mayGo := func(file File, from SourceKind) bool {
		file.Content = layer
		return mayUploadToNodes(commandDownload(meter.Images, file), file, Source{Kind: from})
	}
	anonymous := File{Origin: &Origin{}}
	require.True(t, mayGo(anonymous, Node))

	require.False(t, mayGo(File{Origin: &Origin{}, Token: "Bearer secret"}, Node))
	require.False(t, mayGo(File{Origin: &Origin{Private: true}}, Node), "the machine has a login")
	require.False(t, mayGo(anonymous, Stick))
	require.False(t, mayGo(File{}, Node), "a neighbour has asked for it")
}
