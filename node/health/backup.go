package health

import (
	"fmt"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
)

const retryDaily = "on the node's host, read journalctl -u redflag-backup, and then: sudo systemctl restart redflag-backup"

// checkBackup says what is left to do after a restore, and whether the last backup is still of use.
func checkBackup(mon *Monitor, v *healthView) Finding {
	if err := mon.replica.Cluster.DowngradeError(); err != nil {
		return Critical("this upgraded node cannot save the cluster's state for a downgrade: "+err.Error(),
			"free disk space or fix that error; the node retries every minute, and new features stay off until each node has saved the state once")
	}
	problems := mon.afterRestore(v)
	last, ok := mon.replica.State().LastBackup()
	daily, err := mon.replica.DailyBackup()
	if err != nil {
		problems = append(problems, Warn("the report of the daily backup cannot be read: "+err.Error(), retryDaily))
	}
	maxAge := v.settings.Duration(api.SettingHealthBackup)
	current := v.now.Sub(daily.At) <= maxAge // an older report is of a timer that no longer runs
	if current && daily.Error != "" {
		problems = append(problems, Warn("the daily backup has failed: "+daily.Error, retryDaily))
	}
	switch {
	case ok:
	case daily.At.IsZero() && len(problems) == 0:
		return OK("redflag backup has not been used in this cluster").withReason(api.ReasonNoBackup)
	case daily.At.IsZero():
		return summarize(problems, "")
	case current:
		return summarize(problems, "none yet: the daily backup begins after redflag keys init, and is only local")
	default:
		return summarize(append(problems, Warn("the daily backup has never been made",
			"it waits until redflag keys init or redflag operator renew has replaced the first credential; otherwise, "+retryDaily)), "")
	}
	made := fmt.Sprintf("the last backup was made on %s at %s", last.Node, last.At.UTC().Format(time.RFC3339))
	const advice = "make a new one on the host of a node: redflag backup FILE"
	switch {
	case last.LacksKeys:
		problems = append(problems, Warn(made+", before keys of the cluster were replaced", advice))
	case v.now.Sub(last.At) > maxAge:
		problems = append(problems, Warn(made+", longer ago than "+string(api.SettingHealthBackup), advice))
	}
	if current && daily.File != "" {
		made += "; the daily one is only local, so copy " + daily.File + " elsewhere"
		if daily.NoPayloads {
			made += "; the disk had no room for its payloads"
		}
	}
	return summarize(problems, made)
}

// afterRestore returns what an operator has to do after a restore, in the order of doing it.
func (mon *Monitor) afterRestore(v *healthView) (problems []Finding) {
	var restored []Finding
	for _, e := range v.events {
		if e.Kind == api.EventClusterRestored {
			restored = append(restored, Warn(e.Summary, e.Advice))
		}
	}
	if len(restored) > 0 {
		if roles := mon.metadata.UnsignedSinceRestore(); len(roles) > 0 {
			problems = append(problems, Warn("agents that have seen later metadata install nothing until this is signed again: "+strings.Join(roles, ", "),
				"with the directory of keys that was used last: redflag keys renew "+roles[0]))
		}
	}
	if unknown := mon.cfg.UnknownAgents(); len(unknown) > 0 {
		var ids []string
		for _, a := range unknown[:min(len(unknown), maxNamed)] {
			ids = append(ids, a.ID)
		}
		problems = append(problems, Warn("machines that enrolled after the backup poll in vain: "+text.Some(ids, len(unknown), maxNamed), "redflag agents admit"))
	}
	return append(problems, restored...)
}
