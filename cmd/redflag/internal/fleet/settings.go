package fleet

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/waits"
)

func newSettingsCommand() *cobra.Command {
	var agent, node string
	var layers bool
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show, change and undo settings",
		Long: `Show, change and undo settings. Changes take effect without a restart.

A setting can have a value for the whole cluster, a region, the agents with a label, one
agent or one node. The most specific layer takes precedence:
cluster < region < label < agent, and cluster < region < node.

The freezes of all layers add up instead. To exempt machines from those of less specific
layers, run: redflag settings set maintenance.freeze=exempt --label role=lab`,
		Example: `  redflag settings
  redflag settings --agent kiosk-17
  redflag settings set agent.download_limit=8mbit
  redflag settings set debug=true --agent kiosk-17 --for 1h
  redflag settings explain debug --agent kiosk-17`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var view api.SettingsView
			path := "/v1/settings?" + memberQuery(agent, node).Encode()
			if err := cli.Do(cmd, http.MethodGet, path, nil, &view); err != nil {
				return err
			}
			warnAboutValues(cmd, view.Layers)
			if layers && !cli.WantsJSON(cmd) {
				return printLayers(cmd, view.Layers)
			}
			return printSettings(cmd, view)
		},
	}
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	cmd.Flags().StringVar(&agent, "agent", "", "show the effective values for this agent")
	cmd.Flags().StringVar(&node, "node", "", "show the effective values for this node")
	cmd.Flags().BoolVar(&layers, "layers", false, "show the values on every layer, with author and expiry")
	cmd.AddCommand(newSettingsSet(), newSettingsUnset(), newSettingsExplain(), newSettingsHistory(), newSettingsUndo())
	return cmd
}

// warnAboutValues prints a warning for each stored value that is misleading.
func warnAboutValues(cmd *cobra.Command, values []api.SettingValue) {
	for _, v := range values {
		spec, _ := api.Spec(v.Key)
		if text := spec.Warning(v.Value); text != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s (set for %s)\n", text, v.Layer)
		}
	}
}

// memberQuery returns the query parameters that name an agent or a node.
func memberQuery(agent, node string) url.Values {
	q := url.Values{}
	for name, v := range map[string]string{"agent": agent, "node": node} {
		if v != "" {
			q.Set(name, v)
		}
	}
	return q
}

// layerFlags name the layer that a change applies to.
type layerFlags struct {
	region, agent, node string
	labels              []string
}

func (f *layerFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.region, "region", "", "change the value for this region only")
	cmd.Flags().StringArrayVar(&f.labels, "label", nil, "change the value for agents with this label only, KEY=VALUE; if repeated, agents must have all of them")
	cmd.Flags().StringVar(&f.agent, "agent", "", "change the value for this agent only")
	cmd.Flags().StringVar(&f.node, "node", "", "change the value for this node only")
}

func (f *layerFlags) layer() (api.SettingsLayer, error) {
	var named []string
	for kind, name := range map[api.LayerKind]string{
		api.LayerRegion: f.region, api.LayerAgent: f.agent, api.LayerNode: f.node, api.LayerLabel: strings.Join(f.labels, ","),
	} {
		if name != "" {
			named = append(named, string(kind)+":"+name)
		}
	}
	switch len(named) {
	case 0:
		return api.SettingsLayer{}, nil
	case 1:
		return api.ParseSettingsLayer(named[0])
	default:
		return api.SettingsLayer{}, cli.WrongUsage(errors.New("nothing was changed: use only one of --region, --label, --agent and --node at a time"))
	}
}

func newSettingsSet() *cobra.Command {
	var on layerFlags
	var lasts time.Duration
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change settings: nodes apply them at once, agents with their next poll",
		Example: `  redflag settings set agent.upload_limit=2mbit poll.idle=30s
  redflag settings set agent.upload_limit=512kbit --region ap-south
  redflag settings set debug=true --label site=berlin --for 1h`,
		Args: cli.AtLeastOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			change := api.SettingsChange{Values: map[api.SettingKey]string{}, For: api.Duration(lasts)}
			for _, a := range args {
				k, v, ok := strings.Cut(a, "=")
				if k = strings.TrimSpace(k); !ok || v == "" {
					return cli.Usagef("%q has no value: use KEY=VALUE\n  next: put quotes around a value that contains spaces, as in agent.upload_limit=\"1 MB/s\"; to remove a value, use redflag settings unset", a)
				}
				spec, _ := api.Spec(api.SettingKey(k))
				portable, err := cli.SettingValue(spec, v)
				if err != nil {
					return err
				}
				if spec.Warning(portable) == "" { // the node warns of what it gets, and never sees what was typed
					cli.PrintWarning(cmd, spec.Warning(v))
				}
				change.Values[api.SettingKey(k)] = portable
			}
			return changeSettings(cmd, change, on)
		},
	}
	on.add(cmd)
	cmd.Flags().DurationVar(&lasts, "for", 0, "make the change temporary: after this time, the setting returns to its last permanent value (default: keep the new value)")
	return cmd
}

func newSettingsUnset() *cobra.Command {
	var on layerFlags
	cmd := &cobra.Command{
		Use:   "unset KEY…",
		Short: "Remove values from a layer, so that a less specific layer or the default applies",
		Example: `  redflag settings unset agent.upload_limit
  redflag settings unset debug --agent kiosk-17`,
		Args: cli.AtLeastOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			change := api.SettingsChange{Values: map[api.SettingKey]string{}}
			for _, a := range args {
				change.Values[api.SettingKey(a)] = ""
			}
			return changeSettings(cmd, change, on)
		},
	}
	on.add(cmd)
	return cmd
}

func changeSettings(cmd *cobra.Command, change api.SettingsChange, on layerFlags) error {
	layer, err := on.layer()
	if err != nil {
		return err
	}
	change.Layer = layer
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	path := "/v1/settings?" + memberQuery(on.agent, on.node).Encode() // the response has the effective values
	var view api.SettingsView
	if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPatch, path, change, &view); err != nil {
		return explainUnknownSetting(change, err)
	}
	if !cli.WantsJSON(cmd) {
		defer cli.PrintLines(cmd.OutOrStdout(), waits.Echo(nil, api.Settings{Values: change.Values}, time.Now()))
	}
	if layer.Kind != api.LayerCluster && layer.Kind != "" && !cli.WantsJSON(cmd) {
		own := []api.SettingValue{}
		for _, v := range view.Layers {
			if v.Layer.String() == layer.String() {
				own = append(own, v)
			}
		}
		return printLayers(cmd, own)
	}
	if !cli.WantsJSON(cmd) {
		view.Specs = slices.DeleteFunc(view.Specs, func(s api.SettingSpec) bool {
			_, changed := change.Values[s.Key]
			return !changed
		})
	}
	return printSettings(cmd, view)
}

// explainUnknownSetting suggests a setting if the node has refused a name. The node decides, because
// it may be newer than this program.
func explainUnknownSetting(change api.SettingsChange, err error) error {
	e, ok := errors.AsType[*api.Error](err)
	if !ok || api.ReasonOf(err) != api.ReasonUnknownSetting {
		return err
	}
	var unknown []string
	for key := range change.Values {
		if _, known := api.Spec(key); !known {
			unknown = append(unknown, string(key))
		}
	}
	if len(unknown) != 1 { // the node names only one of several
		return err
	}
	explained := *e
	explained.Message += cli.DidYouMean(unknown[0], "", cli.SettingNames())
	return &explained
}

func printSettings(cmd *cobra.Command, view api.SettingsView) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), view)
	}
	var rows [][]string
	for _, s := range view.Specs {
		mark := ""
		if _, set := view.Values[s.Key]; set {
			mark = "*"
		}
		rows = append(rows, []string{string(s.Key), cli.SettingText(s.Key, view.Get(s.Key)) + mark, cli.SettingText(s.Key, s.Default), s.Description})
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No settings.", []string{"SETTING", "VALUE", "DEFAULT", "AFFECTS"}, rows)
}

func printLayers(cmd *cobra.Command, values []api.SettingValue) error {
	var rows [][]string
	for _, v := range values {
		rows = append(rows, layerRow(v))
	}
	return cli.PrintTable(cmd.OutOrStdout(), "No values on this layer: nothing is set here, so more general settings and the defaults apply.",
		[]string{"LAYER", "SETTING", "VALUE", "SET BY", "SET", "EXPIRES"}, rows)
}

func layerRow(v api.SettingValue) []string {
	until := "never"
	if !v.Expires.IsZero() {
		until = cli.Stamp(v.Expires)
	}
	return []string{v.Layer.String(), string(v.Key), cli.SettingText(v.Key, v.Value), cli.OrDash(v.By), cli.Ago(v.At), until}
}
