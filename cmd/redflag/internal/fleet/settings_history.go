package fleet

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newSettingsExplain() *cobra.Command {
	var agent, node string
	cmd := &cobra.Command{
		Use:   "explain [KEY]",
		Short: "Show which layer determines each setting of an agent or a node",
		Example: `  redflag settings explain debug --agent kiosk-17
  redflag settings explain --node eu1`,
		Args: cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (agent == "") == (node == "") {
				return cli.WrongUsage(errors.New("missing flag: --agent ID or --node ID"))
			}
			q := memberQuery(agent, node)
			if len(args) == 1 {
				q.Set("key", args[0])
			}
			return cli.Show(cmd, "/v1/settings/explain?"+q.Encode(), func(all []api.SettingExplained) error {
				return printExplained(cmd, all)
			})
		},
	}
	cmd.Flags().StringVar(&agent, "agent", "", "ID of the agent")
	cmd.Flags().StringVar(&node, "node", "", "ID of the node")
	return cmd
}

// printExplained prints the effective value of each setting first, and then the values
// that it overrides.
func printExplained(cmd *cobra.Command, all []api.SettingExplained) error {
	var rows [][]string
	for _, e := range all {
		def := e.Value
		if spec, ok := api.Spec(e.Key); ok {
			def = cli.SettingText(e.Key, spec.Default)
		}
		first := firstEffective(e)
		for i, v := range slices.Backward(e.Layers) {
			mark := "overridden"
			if i >= first {
				mark = "effective"
			}
			rows = append(rows, append([]string{mark}, layerRow(v)...))
		}
		mark := "overridden"
		if e.Default {
			mark = "effective"
		}
		rows = append(rows, []string{mark, "default", string(e.Key), def, "-", "-", "-"})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No settings.",
		[]string{"", "LAYER", "SETTING", "VALUE", "SET BY", "SET", "EXPIRES"}, rows)
}

// firstEffective returns the index of the widest layer that determines a setting's value. Only freezes have several,
// which the node has joined.
func firstEffective(e api.SettingExplained) int {
	var joined []string
	for i, v := range slices.Backward(e.Layers) {
		if joined = slices.Insert(joined, 0, v.Value); strings.Join(joined, "; ") != e.Value {
			continue
		}
		if e.Key == api.SettingFreeze && i > 0 && strings.Trim(e.Layers[i-1].Value, "; \t") == "" {
			return i - 1 // it drops the freezes of wider layers
		}
		return i
	}
	return len(e.Layers) - 1
}

func newSettingsHistory() *cobra.Command {
	return cli.WithLimit(&cobra.Command{
		Use:     "history",
		Short:   "List the changes of settings, newest first",
		Example: "  redflag settings history --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowPages(cmd, "/v1/settings/history", url.Values{}, func(records []api.SettingsRecord) error {
				var rows [][]string
				for _, r := range records {
					for i, e := range r.Edits {
						r.Edits[i].Old, r.Edits[i].New = cli.SettingText(e.Key, e.Old), cli.SettingText(e.Key, e.New)
					}
					note := "-"
					switch {
					case r.UndoneBy != 0:
						note = fmt.Sprintf("undone by %d", r.UndoneBy)
					case r.Undoes != 0:
						note = fmt.Sprintf("undoes %d", r.Undoes)
					}
					rows = append(rows, []string{strconv.FormatUint(r.Change, 10), cli.Ago(r.At), cli.OrDash(r.By), r.Layer, r.String(), note})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No setting has been changed yet.",
					[]string{"CHANGE", "WHEN", "BY", "LAYER", "VALUES", "NOTE"}, rows)
			})
		},
	})
}

func newSettingsUndo() *cobra.Command {
	return &cobra.Command{
		Use:     "undo CHANGE",
		Short:   "Restore the values that a change replaced; settings history lists the numbers",
		Example: "  redflag settings undo 12",
		Args:    cli.ExactArgs("CHANGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/settings/history/" + url.PathEscape(args[0]) + "/undo"
			return cli.Send(cmd, http.MethodPost, path, nil, func(record api.SettingsRecord) error {
				return cli.Printf(cmd, "change %d on %s (%s) is undone; the history records the undo as change %d\n",
					record.Change, record.Layer, record, record.UndoneBy)
			})
		},
	}
}
