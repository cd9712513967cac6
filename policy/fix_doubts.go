package policy

import (
	"context"
	"slices"

	"redflag/api"
)

// findDoubts notes the machines whose scans prove nothing, and those of holders that still run old code. No scan says
// from which package that code is, so it may be that of the fix. holders is sorted.
func (f *Fix) findDoubts(ctx context.Context, d *Finding, holders []string) error {
	listed, err := api.List[api.PatchAgent](ctx, f.Client, "/v1/patches/agents", f.query(), 0)
	for id, m := range d.all {
		if !m.scanned {
			d.note(id, FixUnknown, "it has not answered the scan")
		}
	}
	for _, a := range listed {
		_, holds := slices.BinarySearch(holders, a.Agent)
		switch cause := a.Caveat.Cause; {
		case cause == api.CaveatNoManager && d.all[a.Agent] != nil:
			d.note(a.Agent, "", "")
			d.Unmanaged = append(d.Unmanaged, a.Agent)
		case cause.Blind(), cause == api.CaveatNoScan, cause == api.CaveatUnread && len(f.CVEs) > 0:
			d.note(a.Agent, FixUnknown, cause.Words()+": "+a.Caveat.Reason)
		case holds && a.Restart() != "":
			d.noteReboot(&a)
		}
	}
	return err
}

// noteReboot notes that a machine has yet to restart, unless its scan does not prove that it has the fix.
func (d *Finding) noteReboot(a *api.PatchAgent) {
	m := d.all[a.Agent]
	if m == nil || m.Fix == FixUnknown {
		return
	}
	d.note(a.Agent, FixNotRunning, a.Restart())
	m.needsReboot = a.Reboot != ""
}

// findHiddenServices notes the machines that would pass for fixed, although their agents cannot see what the services
// run. No scan says who has installed the fix for a CVE, so every machine may have. holders is sorted.
func (f *Fix) findHiddenServices(ctx context.Context, d *Finding, holders []string) error {
	for id, m := range d.all {
		_, holds := slices.BinarySearch(holders, id)
		mayHaveFix := holds || len(f.CVEs) > 0
		passes := m.Fix == FixRunning || m.Fix == ""
		proved := m.Condition != nil && m.Condition.Code == api.ConditionUpToDate // which saves the request for most machines
		if !mayHaveFix || !passes || proved || slices.Contains(d.Unmanaged, id) {
			continue
		}
		agent, err := get[api.Agent](ctx, f.Client, "/v1/agents/"+id)
		if err != nil {
			return err
		}
		if agent.Inventory != nil && agent.Inventory.ServicesUnknown {
			d.note(id, FixUnknown, "it lacks no update, but its agent cannot see whether services still run the old code")
			m.hidesServices = true
		}
	}
	return nil
}
