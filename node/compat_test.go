package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
)

// Programs that were written for the last release still find its routes, parameters and fields.
func TestReleasedAPI(t *testing.T) {
	t.Parallel()
	document, err := openapiDocument((&Node{}).routes())
	require.NoError(t, err)
	compat.Surface{File: "openapi.json", Lines: compat.OpenAPI}.Check(t, document)
}
