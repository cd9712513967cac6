package health

import (
	"fmt"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/text"
)

// NoBackup is the detail of the check before the first backup. redflag status recognizes it, also from earlier nodes.
const NoBackup = "redflag backup has not been used in this cluster"

// checkBackup says what is left to do after a restore, and whether the last backup is still of use.
func checkBackup(mon *Monitor, v *healthView) Finding {
	problems := mon.afterRestore(v)
	last, ok := mon.replica.State().LastBackup()
	if !ok {
		return summarize(problems, NoBackup)
	}
	made := fmt.Sprintf("the last backup was made on %s at %s", last.Node, last.At.UTC().Format(time.RFC3339))
	const advice = "make a new one on the host of a node: redflag backup FILE"
	switch {
	case last.LacksKeys:
		problems = append(problems, Warn(made+", before keys of the cluster were replaced", advice))
	case v.now.Sub(last.At) > v.settings.Duration(api.SettingHealthBackup):
		problems = append(problems, Warn(made+", longer ago than "+string(api.SettingHealthBackup), advice))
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
