package api

import "errors"

// Reason names one cause of an error or of a health check's result, for programs that act on it. Unlike a message,
// a reason is never reworded. Most errors have none, because their Code is enough.
type Reason string

// The reasons of an Error.
const (
	// ReasonNoLink means that a request or its answer was lost on the way to a node.
	ReasonNoLink Reason = "no_link"
	// ReasonNoRoom means that a file does not fit into a node's mirror or on its disk.
	ReasonNoRoom Reason = "no_room"
	// ReasonNameOfNode means that an agent has asked for an ID that a node has.
	ReasonNameOfNode Reason = "name_of_node"
	// ReasonUnknownRoute means that the node does not have the route, rather than the object.
	ReasonUnknownRoute Reason = "unknown_route"
	// ReasonUnknownSetting means that the node does not know the name of a setting.
	ReasonUnknownSetting Reason = "unknown_setting"
	// ReasonUninstalls means that a rollback needs RollbackRequest.Uninstall. The message names the machines.
	ReasonUninstalls Reason = "uninstalls"
)

// The reasons of a Check.
const (
	// ReasonAgentCloned means that several processes poll with the identity of one agent.
	ReasonAgentCloned Reason = "agent_cloned"
	// ReasonNoBackup means that no backup of the cluster has been made.
	ReasonNoBackup Reason = "no_backup"
	// ReasonNoNotifier means that no notifier has reported to the cluster.
	ReasonNoNotifier Reason = "no_notifier"
)

// WithReason returns a copy of e that has a reason.
func (e *Error) WithReason(reason Reason) *Error {
	c := *e
	c.Reason = reason
	return &c
}

// ReasonOf returns the reason of the first Error in err's chain, or "" if it has none.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}
