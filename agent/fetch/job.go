package fetch

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/link"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/wire/waits"
)

// ErrPostponed ends an attempt of a command that has to wait. The command makes another attempt afterwards.
var ErrPostponed = errors.New("the command has to wait")

// Terms say how a job's downloads are treated. They change while its command runs.
type Terms struct {
	Priority link.Priority
	// Packages and Images say that the command may be running a package manager or a container engine. Such programs do
	// not say for which command they work, so each of their downloads belongs to all jobs with that flag.
	Packages, Images bool
	// CountsBytes says that the bytes of those downloads are added to the job's transfer.
	CountsBytes bool
	// WaitsForLink makes downloads wait for a lost link instead of failing.
	WaitsForLink bool
	// Changing says that the command has its files, and has begun to change the machine.
	Changing bool
	// Waiting is the reason for which the command waits between two attempts, and Stalled the reason within one.
	Waiting, Stalled string
}

// Job tracks the downloads of one command: their terms, their bytes and why they wait. It is safe for concurrent use.
type Job struct {
	fetcher *Fetcher
	cmd     api.Command
	log     hclog.Logger

	// jobs.mu guards these.
	terms       Terms
	transfer    api.Transfer
	knowsSize   bool                    // SetProgress provides Total and Done of transfer
	stopAttempt context.CancelCauseFunc // nil before the first attempt
	overCap     *link.OverDataCapError  // the download that has ended the attempt
	exceededCap bool                    // an urgent download has gone beyond the data cap
	retrying    bool                    // Retry is running
	getsPayload bool                    // GetPayload is running
	inSwarm     bool                    // GetPayload is downloading from the swarm
	inSite      bool                    // GetPayload is copying from a stick, or applying a delta
	phases      []PhaseStart            // of the running GetPayload
	follows     bool                    // the job uses no delta, so no neighbour should wait for it
	stickBase   string                  // the imported version that is the base of the job's delta
}

// Begin starts the job that tracks a command's downloads. earlier has the bytes that a resumed command has already transferred.
// The caller must call End.
func (f *Fetcher) Begin(cmd api.Command, earlier api.Transfer, log hclog.Logger) *Job {
	j := &Job{fetcher: f, cmd: cmd, log: log, transfer: earlier}
	j.locked(func() { f.jobs.all = append(f.jobs.all, j) })
	return j
}

// End removes a job whose command has finished, and lets the cache evict the files that the job has pinned.
func (j *Job) End() {
	all := &j.fetcher.jobs.all
	j.locked(func() { *all = slices.DeleteFunc(*all, func(other *Job) bool { return other == j }) })
	j.fetcher.cache.pins.set(j.cmd.ID, nil)
}

// locked calls run while it holds the lock that guards all jobs.
func (j *Job) locked(run func()) {
	j.fetcher.jobs.mu.Lock()
	defer j.fetcher.jobs.mu.Unlock()
	run()
}

// SetTerms replaces the settings of a job's downloads, such as their priority. The new settings also apply to running downloads.
func (j *Job) SetTerms(terms Terms) { j.locked(func() { j.terms = terms }) }

// BeginAttempt registers the function that stops the command's current attempt. The job calls it with ErrPostponed if a
// download does not fit into the site's data cap.
func (j *Job) BeginAttempt(stop context.CancelCauseFunc) {
	j.locked(func() {
		j.stopAttempt = stop
		j.overCap = nil
	})
}

// SetProgress sets the total and the finished bytes, for a command that knows the size of all its files.
func (j *Job) SetProgress(total, done int64) {
	j.locked(func() {
		j.knowsSize = true
		j.transfer.Total = total
		j.transfer.Done = done
	})
}

// Transfer returns the bytes that a job has received so far, by source.
func (j *Job) Transfer() (transfer api.Transfer) {
	j.locked(func() { transfer = j.transfer })
	return transfer
}

// setTransfer replaces the byte counts of a job.
func (j *Job) setTransfer(transfer api.Transfer) { j.locked(func() { j.transfer = transfer }) }

// Status is what a job is doing at one moment.
type Status struct {
	Transfer api.Transfer
	// Progress is a counter that changes whenever the job's downloads advance.
	Progress int64
	// Phase is that of the payload which the job is getting, or "".
	Phase api.Phase
	// Preparing says that the job is getting a payload, but is not receiving it from the swarm right now.
	Preparing bool
	// NeedsNoLink says that the job is copying its payload from a USB stick, or rebuilding it from a delta that has arrived.
	NeedsNoLink bool
	// WaitsForLink and WaitsForMemory say why a running download stands still.
	WaitsForLink, WaitsForMemory bool
	// OverCap is the download that has ended the last attempt, because it does not fit into the data cap. It may be nil.
	OverCap *link.OverDataCapError
	// ExceededCap says that an urgent download has gone beyond the data cap.
	ExceededCap bool
}

// Status returns the progress of a job, and its reason to wait.
func (j *Job) Status() Status {
	f := j.fetcher
	f.jobs.mu.Lock()
	defer f.jobs.mu.Unlock()
	s := Status{
		Transfer: j.transfer, Progress: j.transfer.Done, OverCap: j.overCap, ExceededCap: j.exceededCap,
		Preparing: j.getsPayload && !j.inSwarm, NeedsNoLink: j.inSite,
	}
	if n := len(j.phases); n > 0 {
		s.Phase = j.phases[n-1].Phase
	}
	for key := range f.jobs.pauses.Range {
		p := key.(*pause) //nolint:forcetypeassert // the map has no other keys
		if j.owns(p.download.job, p.download.purpose) {
			s.WaitsForLink = s.WaitsForLink || p.reason == waits.NoNode
			s.WaitsForMemory = s.WaitsForMemory || p.reason == waits.Memory
		}
	}
	if j.retrying {
		s.WaitsForLink = f.jobs.pollFailed
	} else if j.terms.Packages || j.terms.Images {
		s.Progress = f.cache.fetches.BytesFetched()
	}
	return s
}

// owns reports whether a download belongs to this job. owner and purpose describe the download. A payload download has its job as
// owner. A package or image download has no owner, and belongs to every job that needs such files now. The caller holds
// jobs.mu.
func (j *Job) owns(owner *Job, purpose meter.Purpose) bool {
	switch {
	case owner != nil:
		return owner == j
	case purpose == meter.Images:
		return j.terms.Images
	}
	return j.terms.Packages
}
