package api

import "time"

// Patch is a newer version of an operating system package that some machines lack, according
// to their last scans.
type Patch struct {
	Package   string `json:"package"` // the name of the package
	Candidate string `json:"candidate"`
	// Installed lists the versions that the machines have, the most frequent first. It is empty
	// for a package that an update of another one would install, such as a new kernel.
	Installed []string `json:"installed"`
	Security  bool     `json:"security"`
	Agents    int      `json:"agents"` // that lack it
	Held      int      `json:"held"`   // of these, those whose administrator keeps the old version
	// Excluded counts those of them on which the version is excluded, or needs a package that is.
	Excluded int `json:"excluded,omitempty"`
	// Kept says why the package managers of some of these machines would not install it.
	Kept []KeptCause `json:"kept,omitempty"`
	// Since is when a scan first found this version; zero if that is not known.
	Since time.Time `json:"since,omitzero"`
	// Fixes is what the update fixes on any of these machines.
	Fixes
}

// PatchList is a page of patches. The counts are those of all selected agents, whatever the
// page and the filter by package.
type PatchList struct {
	PatchCounts
	// Unsure counts the updates that may fix more than is known, regardless of the CVE filter.
	// Unread counts those among them whose changelog the nodes have not read yet.
	Unsure int `json:"unsure,omitempty"`
	Unread int `json:"unread,omitempty"`
	// NotRunning counts the machines that have installed the fix of a requested CVE, and have to restart since.
	NotRunning int `json:"not_running,omitempty"`
	// Items is sorted: security updates first, then those that most agents lack.
	Items []Patch `json:"items"`
	Next  string  `json:"next,omitempty"`
}

// PatchCounts says how many machines are up to date.
type PatchCounts struct {
	Agents  int `json:"agents"`  // selected
	Scanned int `json:"scanned"` // selected agents with a successful scan
	Unknown int `json:"unknown"` // selected agents whose last scan failed
	// RestartOnly counts the scanned ones that lack nothing but a restart.
	RestartOnly int `json:"restart_only,omitempty"`
	Outdated    int `json:"outdated"` // of the scanned ones, with an update that they lack
	Insecure    int `json:"insecure"` // of these, with a security update that they lack
	// InsecureSince is when a scan first found the oldest of these security updates.
	InsecureSince time.Time `json:"insecure_since,omitzero"`
	Reboot        int       `json:"reboot"` // agents whose machine, or a service on it, should restart
	// Blind counts the scanned machines that may lack more than is listed, see PatchAgent.Caveat, and BlindOnly those of them
	// that are not among Outdated.
	Blind     int `json:"blind,omitempty"`
	BlindOnly int `json:"blind_only,omitempty"`
	// SelfUpgrading counts the machines that install updates without an approval.
	SelfUpgrading int `json:"self_upgrading"`
	// OldestScan and OldestLists say how old the facts are: a scan knows only what is in the
	// package lists of its machine.
	OldestScan  time.Time `json:"oldest_scan,omitzero"`
	OldestLists time.Time `json:"oldest_lists,omitzero"`
}

// PatchAgent is a machine that lacks patches, or may lack some.
type PatchAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Outdated int       `json:"outdated"`         // packages
	Security int       `json:"security"`         // of these, with a security update
	Since    time.Time `json:"since,omitzero"`   // since when it has lacked updates
	Reboot   string    `json:"reboot,omitempty"` // why the machine needs a reboot, if it does
	Scanned  time.Time `json:"scanned"`          // when it was last scanned
	// Services are those of Inventory.
	Services []string `json:"services,omitempty"`
	// Problem is why the last scan failed. The other fields come from the last successful scan.
	Problem string `json:"problem,omitempty"`
	// Caveat says why the machine is not compliant even with the listed updates.
	Caveat Caveat `json:"caveat,omitzero"`
	// Installed and Candidate are the versions of the package that the request names.
	Installed string `json:"installed,omitempty"`
	Candidate string `json:"candidate,omitempty"`
	// Fixing names the packages whose updates fix a CVE that the request names.
	Fixing string `json:"fixing,omitempty"`
	// NamedAgain says that these updates only name the CVEs again, see Fixes.NamedAgain.
	NamedAgain bool `json:"named_again,omitempty"`
	// NotRunning says that these updates are installed, and that the machine or a service has to restart since.
	NotRunning bool `json:"not_running,omitempty"`
}

// Restart says why the machine or one of its services has to restart to use installed updates, or is "".
func (a *PatchAgent) Restart() string {
	if a.Caveat.Cause == CaveatRestart { // Services may have only the first
		return a.Caveat.Reason
	}
	return (&Inventory{Reboot: a.Reboot, Services: a.Services}).Restart()
}
