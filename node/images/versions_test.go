package images

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/containers/registry"
)

// A pipeline publishes many versions, and operators roll out a few of them.
func TestVersionsThatMachinesMayNeed(t *testing.T) {
	c := catalog{images: map[string]map[string][]string{}}
	for _, target := range []string{"shop/1", "shop/2", "shop/3", "shop/9", "shop/10", "till/1", "till/2"} {
		name, version, _ := strings.Cut(target, "/")
		image := "example.org/" + target + "@sha256:" + strings.Repeat("a", 64)
		c.add(api.TargetCustom{Name: name, Version: version, Install: &api.Install{Images: []string{image}}})
	}
	c.add(api.TargetCustom{Name: "firmware", Version: "1"})
	var got []string
	for _, o := range c.needed(func(artifact string) []string { return map[string][]string{"shop": {"3", "1"}}[artifact] }) {
		got = append(got, o.Repository)
	}
	require.Equal(t, []string{"shop/3", "till/2", "shop/10", "shop/1"}, got)
}

func TestImagesAreKeptWholeWithinTheirShare(t *testing.T) {
	layer := func(digit string, size int64) part {
		return part{Part: registry.Part{Object: api.ImageObject{Reference: "sha256:" + strings.Repeat(digit, 64)}, Size: size}, local: true}
	}
	p, room := plan{parts: map[api.ImageObject]part{}, pinned: map[string]bool{}}, int64(100)
	require.True(t, p.add([]part{layer("0", 60), layer("1", 10)}, &room))
	require.False(t, p.add([]part{layer("2", 20), layer("3", 20)}, &room))
	require.True(t, p.add([]part{layer("0", 60), layer("4", 30)}, &room), "a shared layer counts once")
	require.Len(t, p.pinned, 3)
}
