package patches

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/sources"
)

func newInventoryCommand() *cobra.Command {
	var selectors []string
	var agent, by string
	cmd := cli.WithLimit(&cobra.Command{
		Use:     "packages",
		GroupID: "operate",
		Short:   "Show which machines have a package, image or payload",
		Long: `Show which machines have a package, image or payload.

Agents report what is installed within a minute of each change, no matter who made it.
Container images are those of the last scan. A machine that is offline keeps its last list.

--version 5.6.1 matches 5.6.1-1 and 1:5.6.1-2, but not 5.6.10. For an image it is the tag
or the digest. --source xz-utils also finds liblzma5, which is built from it.

"redflag patches" shows what the machines lack.`,
		Example: `  redflag packages --name xz-utils --version 5.6.1
  redflag packages --source openssl --below 3.0.17 --by machine
  redflag packages --kind image --name nginx
  redflag packages --agent kiosk-17`,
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
	if list.Agents == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "No machine is selected.\n  next: redflag agents")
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
	text := fmt.Sprintf("\nFound on %d of %d machines.", list.Matching, list.Reported)
	if silent := list.Agents - list.Reported; silent > 0 {
		text += fmt.Sprintf(" %d more have not reported their packages: their agents have just started, are offline, or need an update.", silent)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

const noPackage = "No machine has reported such a package. Names must match as a whole: try --name '*xz*'."

func listPackageAgents(cmd *cobra.Command, client *api.Client, q url.Values) error {
	agents, err := api.List[api.PackageAgent](cmd.Context(), client, "/v1/packages/agents", q, cli.LimitOf(cmd))
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), agents)
	}
	var rows [][]string
	for _, a := range agents {
		for _, p := range a.Packages {
			rows = append(rows, append([]string{a.Agent, a.Region}, packageCells(p)...))
		}
	}
	return cli.PrintTable(cmd.OutOrStdout(), noPackage, []string{"AGENT", "REGION", "NAME", "VERSION", "ARCH", "KIND"}, rows)
}

func packageCells(p api.Package) []string {
	if p.Kind == api.PackageImage {
		p.Version = fmt.Sprintf("%.19s", p.Version) // sha256: and 12 digits, as engines print it
	}
	return []string{p.Name, p.Version, cli.OrDash(p.Arch), string(p.Kind)}
}
