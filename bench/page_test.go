package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// The committed page must match the committed results, and every suite must have
// been measured on a clean commit.
func TestPage(t *testing.T) {
	r, err := load("../" + resultsFile)
	require.NoError(t, err)
	page, err := os.ReadFile("../" + pageFile)
	require.NoError(t, err)
	require.Equal(t, string(r.page()), string(page), "make bench writes it; it is not edited")
	for _, c := range charts {
		want, ok := r.svg(c)
		require.True(t, ok, c.id)
		picture, err := os.ReadFile("../" + c.path())
		require.NoError(t, err)
		require.Equal(t, string(want), string(picture), "make bench draws it")
	}
	for _, s := range suites {
		m, ok := r.Suites[s.id]
		require.True(t, ok, s.id)
		require.NotEmpty(t, m.Rows, s.id)
		require.NoError(t, s.complete(m.Rows), s.id)
		require.NotEmpty(t, m.Machine, s.id)
		require.Regexp(t, "^[0-9a-f]+$", m.Version, s.id)
	}
	require.Len(t, r.Suites, len(suites), "a suite that is no more is still in the results")
}
