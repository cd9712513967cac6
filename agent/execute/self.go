package execute

import (
	"context"
	"os"

	"redflag/agent/install"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/ownversion"
	"redflag/trust"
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
	return e.withoutChange(ctx, t)
}

// replacedSince reports whether cur is a version of the agent that a package has replaced.
func (e *Executor) replacedSince(cur *versions.Record) bool {
	if cur.Install.Kind() != api.InstallSelf {
		return false
	}
	sum, err := versions.HashFile(e.engine.Host.Executable)
	return err == nil && sum != cur.SHA256 && sum != cur.Replaces
}

// ownBinary describes the binary that runs, if target is a version of the agent. Otherwise it returns nil.
func (e *Executor) ownBinary(target trust.Target) *versions.Record {
	if target.Custom.Install.Kind() != api.InstallSelf {
		return nil
	}
	info, err := os.Stat(e.engine.Host.Executable)
	if err != nil {
		return nil
	}
	sum, err := versions.HashFile(e.engine.Host.Executable)
	if err != nil {
		return nil
	}
	return &versions.Record{Name: target.Custom.Name, Length: info.Size(), SHA256: sum}
}

// fromOwnBinary gets the payload of target without a download, if it is the binary that runs.
func (e *Executor) fromOwnBinary(t *task, target trust.Target) (versions.Record, bool) {
	r := recordOf(target)
	if own := e.ownBinary(target); own == nil || own.SHA256 != r.SHA256 {
		return r, false
	}
	f, err := os.Open(e.engine.Host.Executable)
	if err != nil {
		return r, false
	}
	defer f.Close()
	return asCopy(r), e.storeCopy(t, target, f) == nil
}

// findLocalDelta is findDelta for the installed version, or else for the binary that runs. It returns the base too.
func (e *Executor) findLocalDelta(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (trust.Target, *versions.Record, bool) {
	d, found := e.findDelta(ctx, t, target, cur)
	if found {
		return d, cur, true
	}
	own := e.ownBinary(target)
	if d, found = e.findDelta(ctx, t, target, own); found {
		own.Version = d.Custom.Coding.From.Version
	}
	return d, own, found
}

// openBase is contentStore.openBase for a base that may be that of ownBinary, which has no file in the store.
func (e *Executor) openBase(base *versions.Record) (*os.File, func(), error) {
	if base.FileName != "" {
		return e.contents.openBase(base)
	}
	f, err := os.Open(e.engine.Host.Executable)
	return f, func() { _ = f.Close() }, err
}
