package state

import (
	"fmt"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestPublicationChangesNothingOutsideItsScope(t *testing.T) {
	t.Parallel()
	target := func(version, customer string) string {
		return fmt.Sprintf(`"shop/%s":{"custom":{"name":"shop","version":%[1]q,"for":{"labels":{"customer":%q}}}}`, version, customer)
	}
	file := func(targets, withdrawn string) []byte {
		return fmt.Appendf(nil, `{"signed":{"targets":{%s},%q:[%s]}}`, targets, fieldWithdrawn, withdrawn)
	}
	foreign, own := target("1", "zeta"), target("2", "acme")
	check := func(role string, next []byte) *api.Error {
		x := &index{all: roaring.New()}
		req := &api.PublishRequest{Name: "shop", Version: "2", Role: role, Targets: next}
		return x.checkPublication(req, file(foreign, ""), parsedScope(t, "customer=acme"))
	}
	both := foreign + "," + own
	require.Nil(t, check("shop", file(both, "")))
	require.NotNil(t, check("", file(both, "")))
	for what, next := range map[string][]byte{
		"drops":     file(own, ""),
		"takes":     file(own+","+target("1", "acme"), ""),
		"adds":      file(both+","+target("3", "zeta"), ""),
		"withdraws": file(both, `"shop/1"`),
	} {
		require.NotNil(t, check("shop", next), what)
	}
}
