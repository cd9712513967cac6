package fetch

import (
	"context"
	"os"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/trust"
)

// ownBinary returns the size and hash of the agent's running binary, if target is a version of the agent. Otherwise it returns
// nil.
func (p *payload) ownBinary(target trust.Target) *versions.Record {
	if target.Custom.Install.Kind() != api.InstallSelf {
		return nil
	}
	info, err := os.Stat(p.Executable)
	if err != nil {
		return nil
	}
	sum, err := versions.HashFile(p.Executable)
	if err != nil {
		return nil
	}
	return &versions.Record{Name: target.Custom.Name, Length: info.Size(), SHA256: sum}
}

// findLocalDelta looks up a signed delta to target from the installed version, or else from the agent's running binary. It
// returns the delta and its base.
func (p *payload) findLocalDelta(ctx context.Context, target trust.Target, cur *versions.Record) (trust.Target, *versions.Record, bool) {
	d, found := p.findDelta(ctx, target, cur)
	if found {
		return d, cur, true
	}
	own := p.ownBinary(target)
	if d, found = p.findDelta(ctx, target, own); found {
		own.Version = d.Custom.Coding.From.Version
	}
	return d, own, found
}

// openBase opens the file on which a delta builds, and returns a function that closes it. A base without a file name is the
// agent's running binary.
func (p *payload) openBase(base *versions.Record) (*os.File, func(), error) {
	if base.FileName != "" {
		return p.payloads.openBase(base)
	}
	f, err := os.Open(p.Executable)
	return f, func() { _ = f.Close() }, err
}
