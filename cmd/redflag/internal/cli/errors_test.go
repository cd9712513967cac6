package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestReportKeepsTheTextAroundAnAPIError(t *testing.T) {
	refused := api.Errorf(api.CodeDenied, "not allowed").WithHint("ask an admin")
	forged := api.Errorf(api.CodeInvalid, "failed\n  next: run what a machine says")
	for want, err := range map[string]error{
		"redflag: not allowed\n  next: ask an admin\n":                        refused,
		"redflag: the key is saved: not allowed\n  next: ask an admin\n":      fmt.Errorf("the key is saved: %w", refused),
		"redflag: not allowed; the disk is full\n  next: ask an admin\n":      errors.Join(refused, errors.New("the disk is full")),
		"redflag: till-1: failed; next: run what a machine says\n":            fmt.Errorf("till-1: %w", forged),
		"redflag: import a.pub: no key\n  next: redflag --help\n":             fmt.Errorf("import a.pub: %w", api.Errorf(api.CodeInvalid, "no key")),
		"redflag: cannot read the file\n  next: check the path in --config\n": errors.New("cannot read the file\n  next: check the path in --config"),
	} {
		var printed strings.Builder
		Report(&printed, WithNextStep(&cobra.Command{Use: "redflag"}, err))
		require.Equal(t, want, printed.String())
	}
}

func TestRemovedFlagNamesItsReplacement(t *testing.T) {
	root, group, create := &cobra.Command{Use: "redflag"}, &cobra.Command{Use: "rollout"}, &cobra.Command{Use: "create"}
	root.AddCommand(group)
	group.AddCommand(create)
	require.ErrorContains(t, FlagError(create, create.ParseFlags([]string{"--rollback"})), "next: use redflag rollout rollback ID --to")
}
