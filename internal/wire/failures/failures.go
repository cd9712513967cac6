// Package failures has the words in the message of a failure or a scan that agents write and others look for.
//
// They must never change, because stored commands have these messages.
package failures

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/text"
)

// ServicesFailed begins the failure of an install that has stopped services or containers.
const ServicesFailed = "services have failed since the install"

// A machine that undoes an update by itself says in its failure what has come of that. Nodes look for these words.
const (
	// RepairBegun is followed by "the set" or "the update".
	RepairBegun  = "the machine will try to undo "
	RepairHelped = "that has helped: what had died runs again"
	// RepairRestored is for a repair with nothing to start again, for example after a failed health check.
	RepairRestored = "that has helped: the machine runs what it ran before"
	RepairFailed   = "that has not helped: still down"
)

// A machine that stays up says why: in the failure of a command to reboot, and in api.Inventory.Reboot.
const (
	// RebootDeferred is followed by the reasons why the machine would not come back as it is, each with its remedy.
	RebootDeferred = "the reboot is deferred, because "
	// RebootNotAllowed begins the failure of a machine whose owner has not allowed reboots.
	RebootNotAllowed = "this machine does not let RedFlag reboot it"
)

// StaysUp reports whether a command to reboot has failed only because the machine has decided against the reboot. f may be nil.
func StaysUp(f *api.Failure) bool {
	return f != nil && f.Class == api.ErrorRefused && (strings.HasPrefix(f.Message, RebootDeferred) || strings.HasPrefix(f.Message, RebootNotAllowed))
}

// WhyDeferred returns the reasons for which a message says that a reboot is deferred, or "".
func WhyDeferred(message string) string {
	_, reasons, _ := strings.Cut(message, RebootDeferred)
	return reasons
}

// FailsCheck reports whether a command has installed a version, and a health check or a service has failed with it.
func FailsCheck(c *api.Command) bool {
	if c.Failure == nil || (c.Kind != api.KindInstall && c.Kind != api.KindUpdateAgent) {
		return false
	}
	return c.Failure.Class == api.ErrorHealth || strings.HasPrefix(c.Failure.Message, ServicesFailed)
}

// damaging lists the failures after which a machine is not as it was before.
var damaging = []api.ErrorClass{api.ErrorInstall, api.ErrorHealth, api.ErrorBoot, api.ErrorHook, api.ErrorJournal}

// LeavesDamage reports whether a command has failed, and its machine has not returned to how it was before.
func LeavesDamage(c *api.Command) bool {
	switch {
	case c.Failure == nil, HasRecovered(c.Failure.Message):
		return false
	case IsStillDown(c.Failure.Message):
		return true
	}
	return c.State == api.StateFailed && slices.Contains(damaging, c.Failure.Class)
}

// HasRecovered reports whether a failure ends with a repair that has helped.
func HasRecovered(message string) bool {
	return strings.Contains(message, RepairHelped) || strings.Contains(message, RepairRestored)
}

// IsStillDown reports whether a failure ends with a repair that has not helped.
func IsStillDown(message string) bool { return strings.Contains(message, RepairFailed) }

// IsRepairing reports whether a failure announces that the machine will undo the update by itself.
func IsRepairing(message string) bool { return strings.Contains(message, RepairBegun) }

// maxGist limits a Gist, in bytes.
const maxGist = 120

// Gist returns what has failed in one line, without the output of programs.
func Gist(message string) string {
	clause, _, _ := strings.Cut(text.OneLine(message), "; ")
	if len(clause) > maxGist {
		return text.Head(clause, maxGist) + "…"
	}
	return clause
}
