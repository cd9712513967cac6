package fleet

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/ownversion"
	"redflag/internal/wire/waits"
)

func newAgentsShow() *cobra.Command {
	return &cobra.Command{
		Use:     "show ID",
		Short:   "Show a machine: its condition, versions, last scan and history",
		Example: "  redflag agents show kiosk-17",
		Args:    cli.ExactArgs("ID"),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			return showAgent(cmd, client, args[0])
		}),
	}
}

func showAgent(cmd *cobra.Command, client *api.Client, id string) error {
	var a api.Agent
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/agents/"+url.PathEscape(id), nil, &a); err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return printWithHistory(cmd, client, a)
	}
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(cmd.OutOrStdout(), "%-14s %s\n", name, cli.Plain(value))
		}
	}
	line("agent", a.ID+" in "+a.Region)
	if c := a.Condition; c != nil {
		line("condition", c.String())
		line("since", sinceText(c))
		line("next", c.Next)
	}
	line("labels", cli.LabelText(a.Labels))
	if own := ownLabels(a); own != "" {
		line("own labels", own)
	}
	line("enrolled", cli.Stamp(a.EnrolledAt))
	if !a.RevokedAt.IsZero() {
		line("revoked", cli.Stamp(a.RevokedAt))
		if a.Presence != nil {
			a.Presence.Activity = "revoked"
		}
	}
	showPresence(a.Presence, line)
	showCommands(a, line)
	if a.RevokedAt.IsZero() { // a revocation deletes the scan, and no other can follow
		showInventory(a.ID, a.Inventory, line)
	}
	showHistory(cmd, client, a.ID)
	return nil
}

// ownLabels renders the machine's own labels if they differ from the cluster's.
func ownLabels(a api.Agent) string {
	if a.Presence == nil || maps.Equal(a.Labels, a.Presence.Machine.Labels) {
		return ""
	}
	return cli.OrDash(cli.LabelText(a.Presence.Machine.Labels)) + " (these labels are stored on the machine, and decide whether it accepts software published with --label or --hardware; change them on the machine: redflag agent label)"
}

func showPresence(p *api.Presence, line func(name, value string)) {
	if p == nil {
		line("activity", "silent: has not polled any node since the nodes started")
		return
	}
	line("activity", string(p.Activity)+", "+cli.Ago(p.LastPoll)+" via "+p.Node)
	line("version", p.Version)
	line("started by", p.StartedBy)
	for _, i := range p.Installed {
		text := installedInWords(i)
		if i.Previous != "" {
			text += " (previous: " + ownversion.Text(i.Previous) + ")"
		}
		line("installed", text)
	}
	showReadiness(p.Readiness, line)
}

// showCommands lists the unfinished commands.
func showCommands(a api.Agent, line func(name, value string)) {
	for _, c := range a.Commands {
		if c.Wait != nil {
			line("waiting", c.ID+", "+c.What()+": "+c.Wait.In(time.Local))
		} else {
			line("working", c.ID+", "+c.What()+": "+cmp.Or(string(c.Phase), "starting"))
		}
	}
}

func showReadiness(r *api.Readiness, line func(name, value string)) {
	if r == nil {
		return
	}
	if r.DiskFree != nil && r.DiskTotal != nil {
		line("disk", api.Bytes(*r.DiskFree).String()+" free of "+api.Bytes(*r.DiskTotal).String())
	}
	if r.LoadPercent != nil {
		line("load", strconv.Itoa(*r.LoadPercent)+" % per CPU")
	}
	battery := ""
	if r.Battery != nil {
		battery = ", battery " + strconv.Itoa(*r.Battery) + "%"
	}
	line("power", either(r.OnBattery, "battery", "mains")+battery)
	line("package lock", either(r.PackageLock, "held", "free"))
	if r.RebootPending != nil && *r.RebootPending { // otherwise services may still need one, which the condition says
		line("reboot", "pending")
	}
	line("link", either(r.Metered, "metered", "not metered"))
	if r.WindowOpen != nil {
		line("own window", either(r.WindowOpen, "open", "closed"))
	}
	for _, b := range r.Blocked {
		line("blocked", b.Gate+": "+b.Reason)
	}
	line("degraded", r.Degraded)
	if r.MayNotPatch {
		line("may not patch", waits.AllowPatching)
	}
	line("damage", r.Damage)
	for _, reason := range r.NoSafetyNet {
		line("no safety net", reason)
	}
	if len(r.NotEnabled) > 0 {
		line("not enabled", strings.Join(r.NotEnabled, ", ")+"; nothing starts these services after a reboot unless you run systemctl enable")
	}
}

// either renders a fact that may be unknown.
func either(v *bool, yes, no string) string {
	switch {
	case v == nil:
		return "unknown"
	case *v:
		return yes
	default:
		return no
	}
}

// notReady lists the reasons why a machine is not ready for an update.
func notReady(r *api.Readiness) []string {
	all := r.Conditions()
	for i := range all {
		all[i] = strings.ReplaceAll(all[i], "_", " ")
	}
	return all[min(1, len(all)):] // the first condition only says that the agent reports
}

func showInventory(id string, inv *api.Inventory, line func(name, value string)) {
	if inv == nil {
		line("scan", "none yet; start one with redflag patches scan --to agent:"+id)
		return
	}
	line("system", strings.Join(strings.Fields(inv.OS.Name+" ("+inv.OS.ID+" "+inv.OS.Version+") "+inv.OS.Kernel+" "+inv.OS.Arch), " "))
	line("scanned", cli.Ago(inv.At))
	if inv.Manager == "" {
		line("packages", "no supported package manager")
		return
	}
	text := fmt.Sprintf("%d outdated, %d of them security updates, according to %s", inv.Pending, inv.Security, inv.Manager)
	if !inv.Refreshed.IsZero() {
		text += "; package lists refreshed " + cli.Ago(inv.Refreshed)
	}
	if inv.Pending > 0 {
		text += "; see redflag patches --agent " + id
	}
	if inv.Unknown() {
		text = "unknown, because the last scan failed; an earlier scan found: " + text
	}
	if inv.At.IsZero() {
		text = "unknown, because no scan has succeeded"
	}
	line("packages", text)
	for _, s := range inv.SourceStatus {
		line("source", s.Name+": "+cmp.Or(s.Error, "refreshed"))
	}
	for _, name := range waits.Updaters(inv.SelfUpgrades) {
		line("upgraded by", name+", without approval; to stop that, on the machine "+waits.StopUpdater(name))
	}
	line("problem", inv.Problem)
	if c := inv.Blind; c.Cause != "" {
		line("may need more", c.Cause.Words()+": "+c.Reason)
	}
	line("reboot due", inv.Reboot)
	line("old code in", strings.Join(inv.Services, ", "))
	if inv.ServicesUnknown {
		line("not examined", "whether services need a restart after updates; to check this, the agent's service must be installed with --system")
	}
}
