package access

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNamesakes(t *testing.T) {
	t.Parallel()
	anna := &api.Operator{ID: "u17_example.org-2", Name: "4711", Email: "Anna.Berg@example.org"}
	for id, want := range map[string]bool{
		"u17": true, "4711": true, "anna-laptop": true, "aberg": true, "AnnaBerg": true, "anna_other.example": true,
		"u18": false, "bo_example.org": false, "bo-2": false, "hanna": false, "___": false,
	} {
		other := &api.Operator{ID: id}
		require.Equal(t, want, namesakes(anna, other), id)
		require.Equal(t, want, namesakes(other, anna), id)
	}
}
