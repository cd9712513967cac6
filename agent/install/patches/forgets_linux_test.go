package patches

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRootThatForgetsKeepsAllUpdatesBack(t *testing.T) {
	b := newShopBox(t)
	require.NoError(t, os.MkdirAll(b.Path("system/proc"), 0o700))
	b.Write(t, "system/proc/cmdline", "boot=overlay")
	b.Write(t, "system/proc/mounts", "overlay / overlay rw,lowerdir=/lower,upperdir=/upper/data 0 0\n")
	result, err := b.patch(t, "1", "solid")
	require.ErrorIs(t, err, ErrUnchanged)
	require.Len(t, result.Kept, 1)
	require.Equal(t, []any{whyForgets, false}, []any{result.Kept[0].Reason, *result.Tried})
	require.Equal(t, allOld, b.Packages(t))
	require.Zero(t, b.reboots())
}
