package execute

import (
	"context"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/wire/ownversion"
)

// isUpToDate reports whether an agent update can be skipped. That is so if the command may only install a newer agent, and the
// machine already has that version or a later one. A package may have upgraded the agent while the command waited.
func (e *Executor) isUpToDate(ctx context.Context, t *task) bool {
	if !t.cmd.OnlyNewer || t.Install.Begun() {
		return false
	}
	return ownversion.AgentAtLeast(install.VersionOf(ctx, e.engine.Host.Executable), t.cmd.Version)
}

// skipUpdate finishes an update of the agent without installing it, because the machine already runs that version or a later one.
func (e *Executor) skipUpdate(ctx context.Context, t *task) error {
	t.Log = &api.ExecutionLog{Stdout: "nothing to do: the machine runs this version of the agent, or a later one\n"}
	return e.finishWithoutChange(ctx, t)
}

// agentWasReplaced reports whether cur is a version of the agent, and something else, such as a package, has replaced its binary since.
func (e *Executor) agentWasReplaced(cur *versions.Record) bool {
	if cur.Install.Kind() != api.InstallSelf {
		return false
	}
	sum, err := versions.HashFile(e.engine.Host.Executable)
	return err == nil && sum != cur.SHA256 && sum != cur.Replaces
}
