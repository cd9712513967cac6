package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/ceremony"
)

// preview is what an operator sees before signing a patch set.
type preview struct {
	*ceremony.Draft

	Rehearsal *ceremony.Rehearsal `json:"rehearsal,omitempty"`
}

func (p *preview) print(cmd *cobra.Command) error {
	out := cmd.ErrOrStderr()
	if err := p.printPackages(out); err != nil {
		return err
	}
	p.printNotes(cmd)
	return nil
}

// printNotes shows all that an operator has to know besides the packages. The dashboard shows it too.
func (p *preview) printNotes(cmd *cobra.Command) {
	p.printSources(cmd.ErrOrStderr())
	if p.Rehearsal != nil {
		p.printRehearsal(cmd)
	}
	for _, s := range p.Set.Skipped {
		warn(cmd, fmt.Sprintf("left out: %s of %s: %s", s.URL, someOf(s.Agents), s.Reason), "its packages stay as they are; to approve them too, repair the source and run this again")
	}
	if len(p.Superseded) > 0 {
		warn(cmd, fmt.Sprintf("newer versions have replaced %d updates, such as %s", len(p.Superseded), p.Superseded[0]), "to approve the newer ones, scan the machines first: redflag rollout create --kind scan --to all")
	}
	if len(p.Unknown) > 0 {
		warn(cmd, fmt.Sprintf("the node named %d updates that no package source has, such as %s: they are left out", len(p.Unknown), p.Unknown[0]), "ask another node with --server, and check this one")
	}
	if p.Unscanned > 0 {
		warn(cmd, fmt.Sprintf("%d machines have never been scanned", p.Unscanned), "redflag rollout create --kind scan --to all")
	}
}

// printPackages shows what an approval comes to.
func (p *preview) printPackages(out io.Writer) error {
	var rows [][]string
	machines, regions := 0, map[string]int64{}
	for i, x := range p.Set.Packages {
		pending := p.Pending[i]
		machines = max(machines, pending.Agents)
		for _, r := range pending.Regions {
			regions[r] += x.Size
		}
		why := ""
		if x.Security {
			why = "security"
		}
		if pending.For != "" {
			why = "for " + pending.For
		}
		rows = append(rows, []string{x.Name, x.Version, why, strconv.Itoa(pending.Agents), api.Bytes(x.Size).String(), agoOrDash(pending.Since)})
	}
	if err := printTable(out, "No updates match.", []string{"PACKAGE", "VERSION", "", "MACHINES", "SIZE", "FIRST SEEN"}, rows); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d packages for up to %d of %d machines; %d other updates are left out\n", len(rows), machines, p.Agents, p.Left)
	for _, r := range slices.Sorted(maps.Keys(regions)) {
		fmt.Fprintf(out, "region %s fetches at most %s\n", r, api.Bytes(regions[r]))
	}
	return nil
}

// printSources shows who has signed the package sources.
func (p *preview) printSources(out io.Writer) {
	for _, s := range p.Sources {
		switch {
		case s.Key == "":
			fmt.Fprintf(out, "source %s is not signed: whoever controls it or the way to it decides what it has\n", s.URL)
		case s.Signer == "":
			fmt.Fprintf(out, "source %s is signed with the key %s, which this machine does not have\n", s.URL, s.Key)
		default:
			fmt.Fprintf(out, "source %s is signed by %s\n", s.URL, plain(s.Signer))
		}
	}
}

// printRehearsal shows what machines would do, most machines first.
func (p *preview) printRehearsal(cmd *cobra.Command) {
	out, fits := cmd.ErrOrStderr(), 0
	for _, a := range p.Rehearsal.Answers {
		if a.Result != nil && len(a.Result.Kept) == 0 {
			fits += a.Agents
		}
	}
	fmt.Fprintf(out, "rehearsal: %d of %d machines would install all that they lack of it\n", fits, p.Agents-p.Unscanned)
	for _, a := range p.Rehearsal.Answers {
		if a.Result == nil {
			warn(cmd, fmt.Sprintf("not known for %s such as %s: %s", machines(a.Agents), a.Example, plain(a.Problem)), "they keep back what does not fit; to wait longer, use --rehearse-within")
			continue
		}
		if len(a.Result.Kept) == 0 {
			continue
		}
		fmt.Fprintf(out, "%s such as %s (%s) would keep back:\n", machines(a.Agents), a.Example, plain(a.System))
		for _, k := range a.Result.Kept {
			fmt.Fprintf(out, "  %s %s: %s\n", plain(k.Name), plain(k.Version), plain(k.Reason))
		}
		for _, r := range a.Result.Removals {
			fmt.Fprintf(out, "  %s would be removed for %s; to allow that: --allow-remove %s\n", plain(r.Name), plain(r.For), plain(r.Name))
		}
	}
}

func machines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return strconv.Itoa(n) + " machines"
}

// someOf names the first machines of a list.
func someOf(agents []string) string {
	const shown = 3
	if len(agents) <= shown {
		return strings.Join(agents, ", ")
	}
	return fmt.Sprintf("%s and others", strings.Join(agents[:shown], ", "))
}
