package execute

import (
	"context"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/wire/ownversion"
)

// isUpToDate reports whether a follow-up brings the version of the agent that runs, or an earlier one. A package
// may have upgraded the agent while the command waited.
func (e *Executor) isUpToDate(ctx context.Context, t *task) bool {
	if !t.cmd.OnlyNewer || t.Install.Begun() {
		return false
	}
	return ownversion.AgentAtLeast(install.VersionOf(ctx, e.engine.Host.Executable), t.cmd.Version)
}

// skipUpdate finishes a command for which isUpToDate is true.
func (e *Executor) skipUpdate(ctx context.Context, t *task) error {
	t.Log = &api.ExecutionLog{Stdout: "nothing to do: the machine runs this version of the agent, or a later one\n"}
	return e.finishWithoutChange(ctx, t)
}

// replacedSince reports whether cur is a version of the agent that a package has replaced.
func (e *Executor) replacedSince(cur *versions.Record) bool {
	if cur.Install.Kind() != api.InstallSelf {
		return false
	}
	sum, err := versions.HashFile(e.engine.Host.Executable)
	return err == nil && sum != cur.SHA256 && sum != cur.Replaces
}
