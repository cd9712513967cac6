// Package failures has the words in the message of a failure that agents write and others look for.
//
// They must never change, because nodes keep the messages of earlier agents.
package failures

import (
	"strings"

	"redflag/api"
)

// ServicesFailed begins the failure of an install that has stopped services or containers.
const ServicesFailed = "services have failed since the install"

// A machine that undoes a patch set by itself says in its failure what has come of that. Nodes look for these words.
const (
	RepairBegun  = "the machine will try to undo the set"
	RepairHelped = "that has helped: what had died runs again"
	RepairFailed = "that has not helped: still down"
)

// FailsCheck reports whether a command has installed a version, and a health check or a service has failed with it.
func FailsCheck(c *api.Command) bool {
	if c.Failure == nil || (c.Kind != api.KindInstall && c.Kind != api.KindUpdateAgent) {
		return false
	}
	return c.Failure.Class == api.ErrorHealth || strings.HasPrefix(c.Failure.Message, ServicesFailed)
}
