package fetch

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/link"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/trust"
)

// ErrNeedsLink means that a payload is neither on the machine nor on a stick, and that Payload.LocalOnly forbids a download.
var ErrNeedsLink = errors.New("the payload has to be downloaded")

// Targets looks up signed targets. It verifies their signatures.
type Targets interface {
	Target(ctx context.Context, path string) (trust.Target, error)
	// Versions returns the signed versions of the product that has the target at path.
	Versions(ctx context.Context, path string) ([]string, error)
}

// Payload describes a signed version that a command needs.
type Payload struct {
	// Target is the version. The caller has verified it.
	Target trust.Target
	// Installed is the version that may serve as the base of a delta. It may be nil.
	Installed *versions.Record
	// Executable is the path of the agent's binary, which may be the payload, or a base for it.
	Executable string
	// LocalOnly says that the command must not use the site's link now.
	LocalOnly bool
}

// Result is the outcome of GetPayload.
type Result struct {
	// Record says how the payload is stored.
	Record versions.Record
	Source Source
	// Phases are the phases that the download has gone through, also if it has failed.
	Phases []PhaseStart
}

// PhaseStart says when a phase of a download began.
type PhaseStart struct {
	Phase api.Phase
	At    time.Time
}

// setPhase records that the download of the job's payload enters a phase.
func (j *Job) setPhase(phase api.Phase) {
	j.locked(func() { j.phases = append(j.phases, PhaseStart{phase, time.Now()}) })
}

// markLinkUnused makes Status report that the job does not use the site's link, until the caller calls end.
func (j *Job) markLinkUnused() (end func()) {
	j.locked(func() { j.inSite = true })
	return func() { j.locked(func() { j.inSite = false }) }
}

// GetPayload gets a payload from its cheapest source, and stores it for Fetcher.CopyPayload. A job gets one payload at a time.
func (j *Job) GetPayload(ctx context.Context, wanted Payload) (result Result, err error) {
	p := j.newPayload(wanted)
	j.locked(func() { j.getsPayload = true })
	result.Source, err = p.get(ctx, p.record.SHA256, p)
	result.Record = p.record
	j.locked(func() {
		result.Phases = j.phases
		j.phases = nil
		j.getsPayload = false
	})
	if x := j.Transfer(); err == nil && x.FromPeers+x.FromNodes+x.FromFallback > 0 {
		p.cfg.Meter.Got(wanted.Target.Length)
	}
	return result, err
}

// payload is a payload on its way to this machine. It implements wantedFile.
type payload struct {
	*Fetcher
	Payload
	job      *Job
	download *download
	record   versions.Record // says how the payload is stored

	delta trust.Target     // the delta that chooseDelta has chosen
	base  *versions.Record // the base of that delta; nil if no delta is used
}

// newPayload returns the state for one download of a payload.
func (j *Job) newPayload(wanted Payload) *payload {
	return &payload{Fetcher: j.fetcher, Payload: wanted, job: j, download: &download{job: j, purpose: meter.Payloads}, record: recordOf(wanted.Target)}
}

// urgent reports whether the payload is for an urgent command or a rollback. Those commands wait neither for neighbours nor for
// free memory.
func (p *payload) urgent() (urgent bool) {
	p.job.locked(func() { urgent = p.job.terms.Priority == link.Urgent })
	return urgent
}

// stickHelps reports whether a USB stick has brought the payload, or an earlier version that is a better base for a delta.
func (p *payload) stickHelps(ctx context.Context) bool {
	if p.sticks.has(ctx, fileOf(p.Target)) {
		return true
	}
	_, _, isBase := p.stickBase(ctx, p.Target, p.Installed)
	return isBase
}

// fromOwnBinary copies the agent's own binary if that binary is the wanted payload. It does not look for an earlier download of
// the payload, because the swarm finds such a download by itself.
func (p *payload) fromOwnBinary(context.Context) (Source, error) {
	if own := p.ownBinary(p.Target); own == nil || own.SHA256 != p.record.SHA256 {
		return tryNext, nil
	}
	if !p.copyOwnBinary() {
		return tryNext, nil
	}
	p.record = markAsCopy(p.record)
	return Source{Kind: LocalStore}, nil
}

// copyOwnBinary stores the agent's running binary as the payload, and reports whether that has succeeded.
func (p *payload) copyOwnBinary() bool {
	binary, err := os.Open(p.Executable)
	if err != nil {
		return false
	}
	defer binary.Close()
	return p.storeCopy(p.Target, binary) == nil
}

// fromStick copies the payload from a USB stick that the site has imported, unless the swarm has already downloaded the whole
// payload.
func (p *payload) fromStick(ctx context.Context) (Source, error) {
	if p.missingBytes(p.Target) == 0 {
		return tryNext, nil
	}
	ok, err := p.copyImported(ctx, p.Target)
	if !ok {
		return tryNext, err
	}
	p.job.log.Info("payload copied from a USB stick", "length", p.record.Length)
	p.recordCopyFromSite()
	return Source{Kind: Stick}, nil
}

// recordCopyFromSite records that the payload was copied from within the site, and adds its bytes to the job.
func (p *payload) recordCopyFromSite() {
	transfer := p.job.Transfer()
	transfer.FromPeers += p.record.Length
	transfer.Total = p.record.Length
	transfer.Done = p.record.Length
	p.job.setTransfer(transfer)
	p.record = markAsCopy(p.record)
}

// stopIfLocalOnly returns ErrNeedsLink if the command must not use the site's link, which the later steps need.
func (p *payload) stopIfLocalOnly(context.Context) (Source, error) {
	if p.LocalOnly {
		return tryNext, ErrNeedsLink
	}
	return tryNext, nil
}

// chooseDelta decides whether this machine uses a delta, and which one. No delta is used if a neighbour has the whole payload
// or is downloading it, because the swarm then brings the payload from there.
func (p *payload) chooseDelta(ctx context.Context) (Source, error) {
	p.base = nil
	if delta, base, ok := p.findCheapestDelta(ctx, p.Target, p.Installed); ok {
		p.delta = delta
		p.base = base
	}
	return tryNext, context.Cause(ctx)
}

// fromDelta downloads and applies the delta that chooseDelta has chosen. If the delta fails, it is removed and the next
// source is tried, unless a lost link is the cause.
func (p *payload) fromDelta(ctx context.Context) (Source, error) {
	if p.base == nil {
		return tryNext, nil
	}
	err := p.downloadDelta(ctx, p.delta, p.base)
	switch {
	case err == nil:
		p.record.InfoHash = p.delta.Custom.InfoHash
		p.record.Coding = p.delta.Custom.Coding
		return Source{Kind: Delta}, nil
	case ctx.Err() != nil:
		return tryNext, context.Cause(ctx)
	case p.failedByOutage(err):
		return tryNext, err
	}
	why := NoDelta(err)
	p.cfg.Meter.CameWhole(why)
	p.job.locked(func() {
		p.job.transfer.Saved = 0
		p.job.transfer.Add(api.Transfer{NoDelta: why})
	})
	level := hclog.Warn
	if why.Off+why.FastLink > 0 { // the delta was skipped on purpose
		level = hclog.Info
	}
	p.job.log.Log(level, "delta not used, downloading the whole payload", "from_version", p.base.Version, telemetry.KeyError, err)
	if err := p.cfg.Payloads.Remove(p.delta.Custom.InfoHash); err != nil {
		p.job.log.Warn("removing the delta failed", telemetry.KeyError, err)
	}
	return tryNext, nil
}

// failedByOutage reports whether a lost link explains an error, and the command is going to wait for the link.
func (p *payload) failedByOutage(err error) (waits bool) {
	p.job.locked(func() { waits = p.jobs.pollFailed && p.job.terms.WaitsForLink })
	return waits && install.ClassOf(err) == api.ErrorNetwork
}

// fromRebuildingNeighbour waits for a neighbour that can rebuild the payload from a delta, and then copies the result from
// that neighbour. A direct copy is needed because swarms carry only the compressed payload, not the rebuilt one. An urgent
// command skips this source.
func (p *payload) fromRebuildingNeighbour(ctx context.Context) (Source, error) {
	p.letDeltaNeighboursGoFirst(ctx)
	if p.Target.Length <= api.SmallContent || p.urgent() || ctx.Err() != nil {
		return tryNext, context.Cause(ctx)
	}
	p.job.setPhase(api.PhaseDownloading)
	content := api.Content{SHA256: p.record.SHA256, Size: p.record.Length}
	s := p.elections.electRebuilder(ctx, p.download, content, false, func(from io.Reader) error { return p.storeCopy(p.Target, from) })
	if s.role != roleLends {
		return tryNext, context.Cause(ctx)
	}
	p.job.log.Info("payload copied from a neighbour that has rebuilt it", "length", p.record.Length)
	p.recordCopyFromSite()
	return Source{Neighbour, s.holder}, nil
}

// letDeltaNeighboursGoFirst waits while neighbours that can use a delta (the leaders) fetch the version. This machine does not wait if the
// version has container images and an earlier version is installed: the installed layers let it use deltas itself. Before it
// waits, the machine marks itself as a follower, so that two machines never wait for each other.
func (p *payload) letDeltaNeighboursGoFirst(ctx context.Context) {
	how := p.Target.Custom.Install
	hasImages := how != nil && len(how.Images) > 0
	if hasImages && p.Installed != nil {
		return
	}
	p.job.locked(func() { p.job.follows = true })
	small := !hasImages && p.Target.Length <= api.SmallContent
	if p.urgent() || how.Kind() == api.InstallPatches || small {
		return
	}
	p.job.setPhase(api.PhaseDownloading)
	p.neighbours.awaitLeaders(ctx, p.Target.Custom.Name, p.Target.Custom.Version)
}

// fromSwarm downloads the whole payload from the swarm, in which nodes and other agents share it. A machine that is alone
// and distant gets a small patch set from its node instead.
func (p *payload) fromSwarm(ctx context.Context) (Source, error) {
	if err := p.downloadWithinDataCap(ctx, p.Target); err != nil {
		return tryNext, err
	}
	return Source{Kind: Node}, nil
}

// storeCopy reads the uncompressed payload of target, verifies it against the signed hash, and stores it beside the rebuilt
// payloads.
func (p *payload) storeCopy(target trust.Target, from io.Reader) error {
	length, sum := target.Content()
	if err := p.protectFromCleanup(sum); err != nil {
		return err
	}
	if err := p.makeRoom(target, 0); err != nil {
		return err
	}
	path := p.payloads.path(sum)
	if err := p.payloads.write(path+suffixPartial, func(w io.Writer) error { return trust.CopyVerified(w, from, length, sum) }); err != nil {
		return err
	}
	return durable.Rename(path+suffixPartial, path)
}

// markAsCopy marks a version's record so that its payload is read from the directory of rebuilt payloads, and not from the swarm.
func markAsCopy(r versions.Record) versions.Record {
	r.Coding = &api.Coding{Method: api.CodingDelta, Length: r.Length, SHA256: r.SHA256}
	return r
}

// recordOf describes a signed target as a version whose payload is in the swarm's store.
func recordOf(target trust.Target) versions.Record {
	length, sum := target.Content()
	return versions.Record{
		Name: target.Custom.Name, Version: target.Custom.Version, FileName: target.Custom.FileName,
		Length: length, SHA256: sum, InfoHash: target.Custom.InfoHash, Coding: target.Custom.Coding, Install: target.Custom.Install,
	}
}
