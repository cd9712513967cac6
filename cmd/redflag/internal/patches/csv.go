package patches

import (
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// printPatchesCSV prints the totals to standard error: without them, no rows could mean no updates or no scans.
func printPatchesCSV(cmd *cobra.Command, list api.PatchList) error {
	if err := cli.PrintCSV(cmd.OutOrStdout(), list.Items, patchCSV); err != nil {
		return err
	}
	return printPatchTotals(cmd, cmd.ErrOrStderr(), list)
}

func patchCSV(r *cli.Row, p api.Patch) {
	var kept []string
	for _, cause := range p.Kept {
		kept = append(kept, string(cause))
	}
	r.Add("package", p.Package)
	r.Add("installed", strings.Join(p.Installed, " "))
	r.Add("candidate", p.Candidate)
	r.Add("security", p.Security)
	r.Add("machines", p.Agents)
	r.Add("held", p.Held)
	r.Add("kept", strings.Join(kept, " "))
	r.Add("since", p.Since)
	r.Add("severity", p.Severity)
	r.Add("cve_count", p.CVECount)
	r.Add("cves", strings.Join(p.CVEs, " "))
	r.Add("named_again", strings.Join(p.NamedAgain, " "))
	r.Add("incomplete", p.Incomplete)
}

func patchAgentCSV(r *cli.Row, a api.PatchAgent) {
	var outdated, security any = a.Outdated, a.Security
	if a.Problem != "" { // the numbers are those of an earlier scan
		outdated, security = "", ""
	}
	r.Add("agent", a.Agent)
	r.Add("region", a.Region)
	r.Add("outdated", outdated)
	r.Add("security", security)
	r.Add("since", a.Since)
	r.Add("restart", a.Reboot != "" || a.Caveat.Cause == api.CaveatRestart)
	r.Add("scanned", a.Scanned)
	r.Add("problem", a.Problem)
	r.Add("caveat", a.Caveat.Cause)
	r.Add("caveat_reason", a.Caveat.Reason)
	r.Add("installed", a.Installed)
	r.Add("candidate", a.Candidate)
	r.Add("fixed_by", a.Fixing)
	r.Add("named_again", a.NamedAgain)
	r.Add("not_running", a.NotRunning)
}

func packageUseCSV(r *cli.Row, p api.PackageUse) {
	addPackage(r, p.Package)
	r.Add("machines", p.Agents)
	r.Add("examples", strings.Join(p.Examples, " "))
}

// printPackageAgentsCSV prints a row for each package of each machine.
func printPackageAgentsCSV(cmd *cobra.Command, agents []api.PackageAgent) error {
	type installed struct {
		api.Package
		agent, region string
	}
	var all []installed
	for _, a := range agents {
		for _, p := range a.Packages {
			all = append(all, installed{p, a.Agent, a.Region})
		}
	}
	return cli.PrintCSV(cmd.OutOrStdout(), all, func(r *cli.Row, i installed) {
		r.Add("agent", i.agent)
		r.Add("region", i.region)
		addPackage(r, i.Package)
	})
}

func addPackage(r *cli.Row, p api.Package) {
	r.Add("name", p.Name)
	r.Add("version", p.Version)
	r.Add("arch", p.Arch)
	r.Add("kind", p.Kind)
	r.Add("source", p.Source)
	r.Add("source_version", p.SourceVersion)
}
