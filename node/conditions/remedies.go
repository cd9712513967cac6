package conditions

import (
	"strings"

	"redflag/api"
)

// remedies has the next step for each cause. {agent} stands for the machine.
var remedies = map[api.CaveatCause]string{
	api.CaveatNoScan:     "scan it: " + scanAgent,
	api.CaveatScanFailed: "repair the package manager on the machine, and scan again: " + scanAgent,
	api.CaveatNoSource:   "add the distribution's repository for security updates on the machine, and scan again: " + scanAgent,
	api.CaveatOldLists: "if a repository reports an error, repair or remove it on the machine, and scan again. " +
		"If none does, let the machines refresh their package lists: redflag mirror origins --allow-all",
	api.CaveatHeldLists:   "raise the site's data cap (the setting site.monthly_limit), or run one scan that may exceed it: redflag patches scan --urgent --to agent:{agent}",
	api.CaveatFixed:       "change the machine's repositories to the current release",
	api.CaveatUnsupported: "upgrade the machine's operating system to a supported release",
	api.CaveatUnread:      "install the update, or allow its repository, so that RedFlag can read whether it is a security update: redflag mirror origins",
	api.CaveatUnjudged:    "install these updates, or count all updates of their repositories as security updates: redflag settings set patches.security_sources=SOURCE,SOURCE",
	api.CaveatKeptBack:    "remove what keeps the update back on the machine (such as an apt-mark hold), or record an exception: redflag patches accept --help",
	api.CaveatRestart:     "reboot it: redflag agents reboot --to agent:{agent}",
}

const scanAgent = "redflag patches scan --to agent:{agent}"

// Remedy returns the next step for a cause on a machine. Later agents may report causes that this version does not know.
func Remedy(cause api.CaveatCause, agent string) string {
	next, known := remedies[cause]
	if !known {
		next = "see the details: redflag agents show {agent}"
	}
	return strings.ReplaceAll(next, "{agent}", agent)
}
