package fleet

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

const (
	// Without --limit, "agents show" prints this many changes, and this many packages of each.
	fewChanges  = 5
	fewPackages = 10
	// mostChanges is the largest limit that a node accepts.
	mostChanges = 1000
)

// withHistory adds --limit to "agents show".
func withHistory(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Int("limit", fewChanges, "show only this many of the newest changes in the history; 0 for all")
	return cmd
}

// historyOf returns the latest changes of a machine, and whether it has earlier ones. If they cannot be read, it warns
// and returns nil.
func historyOf(cmd *cobra.Command, client *api.Client, id string) (changes []api.MachineChange, more bool) {
	limit := mostChanges
	if n := cli.LimitOf(cmd); n > 0 {
		limit = min(n, mostChanges)
	}
	path := "/v1/agents/" + url.PathEscape(id) + "/history?limit=" + strconv.Itoa(min(limit+1, mostChanges))
	switch err := client.Do(cmd.Context(), http.MethodGet, path, nil, &changes); {
	case err != nil:
		cli.PrintWarning(cmd, "the history is not known: "+err.Error())
	case len(changes) == mostChanges:
		cli.PrintWarning(cmd, fmt.Sprintf("only the newest %d changes can be shown; the history may have more", mostChanges))
	}
	return changes[:min(len(changes), limit)], len(changes) > limit
}

// printWithHistory prints an agent as JSON. The field "history" is missing if the history is not known.
func printWithHistory(cmd *cobra.Command, client *api.Client, a api.Agent) error {
	changes, _ := historyOf(cmd, client, a.ID)
	return cli.PrintJSON(cmd.OutOrStdout(), struct {
		api.Agent
		History []api.MachineChange `json:"history,omitzero"`
	}{a, changes})
}

// showHistory prints the history of a machine under a heading. With --limit it prints all packages of each change.
func showHistory(cmd *cobra.Command, client *api.Client, id string) {
	changes, more := historyOf(cmd, client, id)
	if changes == nil {
		return
	}
	out := cmd.OutOrStdout()
	fmt.Fprintln(out, "\nhistory")
	if len(changes) == 0 {
		fmt.Fprintln(out, "  no change is recorded")
	}
	for _, c := range changes {
		if n := len(c.Packages) - fewPackages; n > 0 && !cmd.Flags().Changed("limit") {
			c.Packages, c.More, more = c.Packages[:fewPackages], c.More+n, true
		}
		printChange(out, c, time.Local)
	}
	if more {
		fmt.Fprintf(out, "  full history: redflag agents show %s --limit 0\n", cli.Plain(id))
	}
}

// printChange prints an entry of the history, with its times in a zone.
func printChange(out io.Writer, c api.MachineChange, zone *time.Location) {
	stamp := func(t time.Time) string { return t.In(zone).Format("2006-01-02 15:04 MST") }
	what := "changed outside RedFlag, after " + stamp(c.Since)
	if c.Command != "" {
		what = fmt.Sprintf("%s: %s (%s)", commandText(c), strings.ReplaceAll(string(c.State), "_", " "), c.Command)
	}
	fmt.Fprintf(out, "  %s  %s\n", stamp(c.At), cli.Plain(what))
	for _, p := range c.Packages {
		name := p.Name
		if p.Arch != "" {
			name += ":" + p.Arch
		}
		fmt.Fprintf(out, "      %s\n", cli.Plain(name+" "+cmp.Or(shortDigest(p.From), "(new)")+" -> "+cmp.Or(shortDigest(p.To), "(removed)")))
	}
	if c.More > 0 {
		fmt.Fprintf(out, "      and %d more\n", c.More)
	}
}

// commandText names the work of a command, such as "install patches 2026.10".
func commandText(c api.MachineChange) string {
	if c.Kind == api.KindRollback && c.Version != "" {
		return "rollback of " + c.Artifact + " to " + c.Version
	}
	return (&api.Command{Kind: c.Kind, Artifact: c.Artifact, Version: c.Version}).What()
}

// shortDigest shortens the digest of an image to 12 digits, as container engines do. It returns other versions as they are.
func shortDigest(version string) string {
	if strings.HasPrefix(version, "sha256:") {
		return version[:min(len(version), len("sha256:")+12)]
	}
	return version
}
