package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBarTellsBytesFromThings(t *testing.T) {
	var out strings.Builder
	bar := &Bar{out: &out, live: true}
	bar.Update("upload", 1024, 4096)
	require.Contains(t, out.String(), "1.0 KiB of 4.0 KiB")
	bar.Count("package lists", 1, 4)
	require.Contains(t, out.String(), "25 %  1 of 4")
}
