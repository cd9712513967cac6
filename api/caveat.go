package api

import (
	"slices"
	"strings"
	"time"
)

// EvidenceLife is how long a scan, and the lists of a package source, count as evidence. It covers a weekly rhythm.
const EvidenceLife = 8 * 24 * time.Hour

// CaveatCause says why a machine is not compliant, other than by an update that only has to be installed.
type CaveatCause string

// The causes. Later versions may add more.
const (
	// With these, it is unknown whether a machine lacks security updates.
	CaveatNoScan      CaveatCause = "no_recent_scan"
	CaveatScanFailed  CaveatCause = "scan_failed"
	CaveatNoManager   CaveatCause = "no_package_manager"
	CaveatNoSource    CaveatCause = "no_package_source"
	CaveatOldLists    CaveatCause = "old_package_lists" // or none, or an error, of at least one source
	CaveatHeldLists   CaveatCause = "lists_held_back"   // by the allowance of its site
	CaveatFixed       CaveatCause = "fixed_to_one_release"
	CaveatUnsupported CaveatCause = "no_longer_supported"
	CaveatUnread      CaveatCause = "changelog_not_read"
	CaveatUnjudged    CaveatCause = "updates_not_judged" // see PackageUpdate.Vendor

	// With these, it lacks them.
	CaveatKeptBack CaveatCause = "kept_back"
	CaveatAccepted CaveatCause = "accepted" // all that it lacks is kept back, and has an Acceptance
	CaveatExcluded CaveatCause = "excluded" // likewise, and one of these is an exclusion
	CaveatRestart  CaveatCause = "restart_needed"
)

// Words returns the cause as people read it.
func (c CaveatCause) Words() string { return strings.ReplaceAll(string(c), "_", " ") }

// Meaning explains the cause in a sentence, for readers who do not know RedFlag.
func (c CaveatCause) Meaning() string { return caveatMeanings[c] }

var caveatMeanings = map[CaveatCause]string{
	CaveatNoScan:      "The machine has not reported recently which updates it is missing.",
	CaveatScanFailed:  "Its package manager could not say which updates it is missing.",
	CaveatNoManager:   "RedFlag cannot read the updates of this kind of system.",
	CaveatNoSource:    "It has no place from which to get security updates.",
	CaveatOldLists:    "Its list of available updates is old, missing or could not be refreshed, so it may be missing newer ones.",
	CaveatHeldLists:   "A newer list of available updates exists, and did not fit into the monthly data cap of its site.",
	CaveatFixed:       "It is tied to a past state of its distribution, which gets no updates.",
	CaveatUnsupported: "Security updates are no longer published for it.",
	CaveatUnread:      "It is missing an update, and it is not known yet whether that is a security update.",
	CaveatUnjudged:    "It is missing an update from a source that does not say which of its updates are security updates.",
	CaveatKeptBack:    "A security update exists, and a setting or a dependency prevents its installation.",
	CaveatAccepted:    "It is missing only updates that are kept back, and an operator has recorded a temporary exception for them.",
	CaveatExcluded:    "It is missing only updates that an operator has excluded, or for which there is an exception.",
	CaveatRestart:     "Updates are installed, but the old code runs until the machine reboots or a service restarts.",
}

// Caveat is a cause with its details. The zero value is no caveat.
type Caveat struct {
	Cause  CaveatCause `json:"cause" cbor:"1,keyasint"`
	Reason string      `json:"reason" cbor:"2,keyasint"`
}

// Caveat returns why the machine is not compliant even if the scan lists no security update.
func (i *Inventory) Caveat() Caveat {
	switch {
	case i.Unknown():
		return Caveat{CaveatScanFailed, i.Problem}
	case i.Manager == "":
		return Caveat{CaveatNoManager, "the machine has no supported package manager"}
	case i.Blind.Cause.Blind() || i.Blind.Cause == CaveatNoScan:
		return i.Blind
	case i.Blind.Cause != "": // of a later agent, or one that is not for an agent to state
		return Caveat{CaveatScanFailed, i.Blind.Cause.Words() + ": " + i.Blind.Reason}
	case !i.Refreshed.IsZero() && i.At.Sub(i.Refreshed) > EvidenceLife: // a stored scan may lack Blind
		return Caveat{CaveatOldLists, "the package lists were last refreshed on " + i.Refreshed.UTC().Format(time.DateOnly)}
	case i.Restart() != "":
		return Caveat{CaveatRestart, i.Restart()}
	}
	return Caveat{}
}

// BlindAt returns why, at a time, the machine may lack security updates that the scan does not list. That includes
// the age of the scan. A machine without a package manager has no such caveat.
func (i *Inventory) BlindAt(now time.Time) Caveat {
	switch c := i.Caveat(); {
	case c.Cause == CaveatNoManager:
	case !i.Unknown() && now.Sub(i.At) > EvidenceLife:
		return Caveat{CaveatNoScan, "the last scan was on " + i.At.UTC().Format(time.DateOnly)}
	case c.Cause.Blind() || c.Cause == CaveatNoScan:
		return c
	}
	return Caveat{}
}

// Restart says why the machine or one of its services has to restart to use installed updates, or is "".
func (i *Inventory) Restart() string {
	if i.Reboot != "" || len(i.Services) == 0 {
		return i.Reboot
	}
	return "these services still run replaced code: " + strings.Join(i.Services, ", ")
}

// Blind reports whether the machine has a package manager that cannot show all of its security updates.
func (c CaveatCause) Blind() bool {
	return slices.Contains([]CaveatCause{CaveatScanFailed, CaveatNoSource, CaveatOldLists, CaveatHeldLists, CaveatFixed, CaveatUnsupported}, c)
}
