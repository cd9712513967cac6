package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type pinsOne struct{ knows bool }

func (p *pinsOne) Pinned(sha256 string) bool { return p.knows && sha256 == "kept" }
func (p *pinsOne) KnowsPins() bool           { return p.knows }

func TestNothingIsEvictedBeforeThePinsAreKnown(t *testing.T) {
	pinner := &pinsOne{}
	p := &pins{pinners: []Pinner{pinner}, opened: time.Now()}
	require.True(t, p.has("kept"))
	pinner.knows = true
	require.True(t, p.has("kept"))
	require.False(t, p.has("other"))

	never := &pins{pinners: []Pinner{&pinsOne{}}, opened: time.Now().Add(-pinsPatience)}
	require.False(t, never.has("other"), "a patch set that is lost for good does not fill the disk")
}
