package sites

import (
	"fmt"

	"redflag/api"
	"redflag/internal/net/meter"
)

// bypassWarnings names the machines whose downloads can get around the allowance or the caps of their site.
func (s *Sites) bypassWarnings(st *site, described *api.Site, scans map[string]scan) (warnings []string) {
	var zypper, small []string
	var largest int64
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range st.machines {
		if scans[m.Agent].zypper {
			zypper = append(zypper, m.Agent)
		}
		if a := s.accounts[m.Agent]; a != nil && a.Oversize > 0 && a.Oversize > s.cfg.Replica.State().SettingsFor(m.SettingsTarget).Bytes(api.SettingAgentMirror) {
			small, largest = append(small, m.Agent), max(largest, a.Oversize)
		}
	}
	if limited := described.MonthlyLimit > 0 || described.DownloadLimit != api.Unlimited; limited && len(zypper) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: zypper, when started on the machine, fetches what the agent does not deliver in time from the upstream repository, "+
			"which is not counted as data usage, and ignores the rate limits and the data cap; install updates with patch sets", some(zypper)))
	}
	if guests := st.guests; len(guests) > 0 && (described.MonthlyLimit > 0 || !st.isHub() && described.DownloadLimit != api.Unlimited) {
		warnings = append(warnings, fmt.Sprintf("%s: in other sites, but served by a node of this one over its link; give that node and this site's machines a region of their own", some(guests)))
	}
	if len(small) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: a layer of %s fitted neither into the package cache nor on the disk beside it, so each machine fetches a copy of its own; "+
			"free disk space, or raise %s", some(small), meter.Format(largest), api.SettingAgentMirror))
	}
	return warnings
}
