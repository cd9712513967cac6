package patches

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/publish/ceremony"
)

func TestPreviewSaysWhereThereIsNoSafetyNet(t *testing.T) {
	p := preview{Draft: &ceremony.Draft{}}
	p.NoSafetyNet = map[string][]string{"GRUB is on LVM": {"till-7", "till-9"}}
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	p.printNotes(cmd)
	require.Contains(t, out.String(), "no safety net on till-7, till-9: GRUB is on LVM\n")
}
