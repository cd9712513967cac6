package cli

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// A label that is given twice would silently lose one of its values.
func TestFlagsNoticeASecondValue(t *testing.T) {
	cmd := &cobra.Command{}
	labels := cmd.Flags().StringToString("label", nil, "")
	region := cmd.Flags().String("region", "", "")
	NoteRepeated(cmd)
	require.NoError(t, cmd.ParseFlags([]string{"--label", "site=berlin,role=till", "--label", "site=berlin", "--region", "eu", "--region", "us"}))
	require.Equal(t, map[string]string{"site": "berlin", "role": "till"}, *labels)
	require.Equal(t, "us", *region)
	require.ErrorContains(t, cmd.ParseFlags([]string{"--label", "site=newyork"}), "site has two values, berlin and newyork")
}
