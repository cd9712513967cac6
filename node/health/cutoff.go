package health

import (
	"fmt"
	"strings"
	"time"

	"redflag/consensus/state"
	"redflag/trust/pki"
)

const (
	// minute is the format of the times in the finding of a node that is cut off.
	minute = "2006-01-02 15:04 MST"
	// catchUpTime is the time that a node gets at least to catch up after it was cut off.
	catchUpTime = time.Minute
)

// cutOff says what goes on and what stops on a node that is cut off, and for how long.
func (mon *Monitor) cutOff(v *healthView) Finding {
	detail := fmt.Sprintf("cut off from the majority of the voters, so there is no quorum: this node %s. It answers polls, stores logs and serves the payloads and packages that it has. "+
		"It accepts no changes and sends no commands; results wait on the machines", mon.replica.Silence())
	if at, ok := mon.metadataEnd(); ok && at.After(v.now) {
		detail += ". The signed metadata lasts until " + at.UTC().Format(minute) + "; after that no download of a payload can begin"
	} else if ok {
		detail += ". The signed metadata expired at " + at.UTC().Format(minute) + ", so no download of a payload can begin"
	}
	if authorities, err := pki.Bundle(mon.creds.Authorities()); err == nil {
		detail += ". It renews certificates until its CA expires, on " + authorities[0].NotAfter.UTC().Format(time.DateOnly)
	}
	return Critical(detail, "wait for the link, or start the other voters again: see redflag nodes; only if a majority is lost for good, stop this node, and then: "+
		strings.Replace(adviceFor(StateNoQuorum), "DIR", mon.replica.DataDir, 1))
}

// metadataEnd returns when the first of the files expires that every download needs.
func (mon *Monitor) metadataEnd() (first time.Time, ok bool) {
	for _, role := range []string{state.RoleRoot, state.RoleTargets, state.RoleSnapshot, state.RoleTimestamp} {
		if at, found := mon.metadata.Expiry(role); found && (!ok || at.Before(first)) {
			first, ok = at, true
		}
	}
	return first, ok
}
