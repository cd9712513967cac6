package patches

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/distro/sources"
)

func newInventoryCommand() *cobra.Command {
	var selectors []string
	var agent, by string
	cmd := cli.WithLimit(&cobra.Command{
		Use:   "packages",
		Short: "Show which machines have a package, image or payload",
		Long: `Show which machines have a package, image or payload.

Agents report what is installed within a minute of each change, no matter who made it.
Container images are those of the last scan. A machine that is offline keeps its last list.

--version 5.6.1 matches 5.6.1-1 and 1:5.6.1-2, but not 5.6.10. For an image it is the tag
or the digest. --source xz-utils also finds liblzma5, which is built from it. With --source,
--version and --below compare the version of the source package.

"redflag patches" shows the missing updates.`,
		Example: `  redflag packages --name xz-utils --version 5.6.1
  redflag packages --source openssl --below 3.0.17 --by machine
  redflag packages --kind image --name nginx
  redflag packages --agent kiosk-17 --csv`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			q := queryOfFlags(cmd, selectors, "name", "version", "below", "source", "kind")
			if agent != "" {
				q.Add("select", "agent:"+agent)
			}
			switch by {
			case "package":
				return listPackages(cmd, client, q)
			case "machine":
				return listPackageAgents(cmd, client, q)
			}
			return cli.Usagef("--by %s is not known\n  next: use --by package or --by machine", by)
		}),
	})
	f := cmd.Flags()
	f.String("name", "", "only packages with a matching name, such as xz-utils or 'libssl*'")
	f.String("source", "", "only packages that are built from a matching source package")
	f.String("version", "", "only versions that begin with this text")
	f.String("below", "", "only versions that are lower than this")
	f.String("kind", "", fmt.Sprintf("only one of %v", sources.Kinds()))
	f.StringVar(&by, "by", "package", "list by package or by machine")
	f.StringVar(&agent, "agent", "", "only the machine of this agent")
	f.StringArrayVar(&selectors, "select", nil, cli.SelectHelp)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	cli.AddCSVFlag(cmd)
	return cmd
}

// queryOfFlags returns the selectors, and a parameter for each named flag that differs from its default.
func queryOfFlags(cmd *cobra.Command, selectors []string, names ...string) url.Values {
	q := url.Values{"select": selectors}
	for _, name := range names {
		if f := cmd.Flag(name); f.Value.String() != f.DefValue {
			q.Set(strings.ReplaceAll(name, "-", "_"), f.Value.String())
		}
	}
	return q
}

func listPackages(cmd *cobra.Command, client *api.Client, q url.Values) error {
	var list api.PackageList
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/packages?"+q.Encode(), nil, &list); err != nil {
		return err
	}
	if list.Next != "" {
		q.Set("after", list.Next)
		rest, err := api.List[api.PackageUse](cmd.Context(), client, "/v1/packages", q, cli.LimitOf(cmd))
		if err != nil {
			return err
		}
		list.Items, list.Next = append(list.Items, rest...), ""
	}
	list.Items = cli.FirstOf(cmd, list.Items)
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), list)
	}
	if cli.WantsCSV(cmd) {
		return cmp.Or(cli.PrintCSV(cmd.OutOrStdout(), list.Items, packageUseCSV), printBelow(cmd, foundOn(list)))
	}
	if list.Agents == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "No machine is selected.\n  next: redflag agents lists the enrolled machines")
		return err
	}
	var rows [][]string
	for _, p := range list.Items {
		agents := strings.Join(p.Examples, ", ")
		if p.Agents > len(p.Examples) {
			agents += ", …"
		}
		rows = append(rows, append(packageCells(p.Package), strconv.Itoa(p.Agents), agents))
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), noPackage, []string{"NAME", "VERSION", "ARCH", "KIND", "MACHINES", "AGENTS"}, rows); err != nil {
		return err
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), "\n"+foundOn(list))
	return err
}

// foundOn says on how many machines the packages were found, and which machines may be missing.
func foundOn(list api.PackageList) string {
	text := fmt.Sprintf("Found on %d of %d machines.", list.Matching, list.Reported)
	if silent := list.Agents - list.Reported; silent > 0 {
		text += fmt.Sprintf(" %d more have not reported their packages, and were not searched. These machines are offline, or RedFlag on them has just started or needs an update.", silent)
	}
	return text + "\n" + blindSpots(list)
}

// blindReasons explains the keys of api.PackageList.Incomplete.
var blindReasons = map[string]string{
	"not_scanned":        "not scanned yet, or Docker or Podman did not answer during the scan, so the container images are unknown",
	"no_package_manager": "no package manager that RedFlag can read",
	"no_recent_scan":     "no successful scan for 8 days, so the list may be old",
	"cut":                fmt.Sprintf("list truncated at its limit of %d packages or %d images", api.MaxPackages, api.MaxImages),
	"no_source_version":  "the agent has not reported the versions of source packages, so the versions of the binary packages were compared",
	"no_tag":             "an image of this name is present with no known tag, so it may be the version that you asked for",
}

// blindSpots returns a line for each reason why machines may be missing from an answer.
func blindSpots(list api.PackageList) string {
	var text strings.Builder
	for _, reason := range slices.Sorted(maps.Keys(list.Incomplete)) {
		fmt.Fprintf(&text, "Incomplete for %s: %s.\n", cli.Counted(list.Incomplete[reason], "machine"), cmp.Or(blindReasons[reason], cli.Plain(reason)))
	}
	return text.String()
}

// totalsOf returns the counts of machines for a query.
func totalsOf(cmd *cobra.Command, client *api.Client, q url.Values) (list api.PackageList, err error) {
	q.Set("limit", "1")
	defer q.Del("limit")
	err = client.Do(cmd.Context(), http.MethodGet, "/v1/packages?"+q.Encode(), nil, &list)
	return list, err
}

// printBelow prints a note below a table. CSV and a JSON array have no place for it, so it then goes to standard error.
func printBelow(cmd *cobra.Command, note string) (err error) {
	if cli.WantsJSON(cmd) || cli.WantsCSV(cmd) {
		_, err = fmt.Fprint(cmd.ErrOrStderr(), note)
	} else if note != "" {
		_, err = fmt.Fprint(cmd.OutOrStdout(), "\n"+note)
	}
	return err
}

const noPackage = "No machine has reported such a package. Names must match as a whole: try --name '*xz*'."

func listPackageAgents(cmd *cobra.Command, client *api.Client, q url.Values) error {
	totals, err := totalsOf(cmd, client, q)
	if err != nil {
		return err
	}
	agents, err := api.List[api.PackageAgent](cmd.Context(), client, "/v1/packages/agents", q, cli.LimitOf(cmd))
	if err != nil {
		return err
	}
	err = cli.Print(cmd, agents, func(agents []api.PackageAgent) error {
		if cli.WantsCSV(cmd) {
			return printPackageAgentsCSV(cmd, agents)
		}
		var rows [][]string
		for _, a := range agents {
			for _, p := range a.Packages {
				rows = append(rows, append([]string{a.Agent, a.Region}, packageCells(p)...))
			}
		}
		return cli.PrintTable(cmd.OutOrStdout(), noPackage, []string{"AGENT", "REGION", "NAME", "VERSION", "ARCH", "KIND"}, rows)
	})
	if err != nil || cli.WantsJSON(cmd) && totals.Reported == totals.Agents && blindSpots(totals) == "" {
		return err
	}
	return printBelow(cmd, foundOn(totals))
}

func packageCells(p api.Package) []string {
	if p.Kind == api.PackageImage {
		p.Version = fmt.Sprintf("%.19s", p.Version) // sha256: and 12 digits, as engines print it
	}
	if p.SourceVersion != "" {
		p.Version += " (source " + p.SourceVersion + ")"
	}
	return []string{p.Name, p.Version, cli.OrDash(p.Arch), string(p.Kind)}
}
