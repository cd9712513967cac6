package fetch

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"redflag/agent/fetch/link"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// jobs has the running jobs, and what the agent's polls have shown about the link. The other parts of a Fetcher ask it how
// urgent a download is and whether it may wait. It is safe for concurrent use.
type jobs struct {
	versions    *versions.Store
	journal     *journal.Journal
	requestPoll func()

	pauses sync.Map // has a *pause as key for each download that waits

	// mu guards the fields below, and those of each Job that change. A queue calls for priorities while it holds its own
	// lock, so no queue may be used under mu.
	mu         sync.Mutex
	all        []*Job    // the oldest first
	pollFailed bool      // the last poll has reached no node
	answeredAt time.Time // when the cluster last answered a poll
	extraPoll  extraPoll
	prefetched []string // "artifact version" of the last prefetch commands that have succeeded
}

// each calls visit for each job to which a download belongs (see Job.owns), the oldest first, with the jobs locked.
func (js *jobs) each(owner *Job, purpose meter.Purpose, visit func(*Job)) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.all {
		if j.owns(owner, purpose) {
			visit(j)
		}
	}
}

// addTransfer adds the bytes of a downloaded package or layer to one job: the oldest job that is counting files for purpose. Each
// byte thus counts only once.
func (js *jobs) addTransfer(purpose meter.Purpose, bytes api.Transfer) {
	added := false
	js.each(nil, purpose, func(j *Job) {
		if added || !j.terms.CountsBytes || j.getsPayload {
			return
		}
		if j.knowsSize {
			bytes.Total = 0
			bytes.Done = 0
		}
		j.transfer.Add(bytes)
		added = true
	})
}

// highestPriority returns the highest priority among the jobs that need files for purpose (packages or images). Without such a
// job it returns link.Normal and false.
func (js *jobs) highestPriority(purpose meter.Purpose) (link.Priority, bool) {
	var scans, others []link.Priority
	js.each(nil, purpose, func(j *Job) {
		if j.cmd.Kind == api.KindScan {
			scans = append(scans, j.terms.Priority)
		} else {
			others = append(others, j.terms.Priority)
		}
	})
	switch {
	case len(scans) > 0 && len(others) > 0: // an urgent scan must not take a patch set past the data cap
		return max(link.Normal, slices.Max(others)), true
	case len(scans) > 0:
		return slices.Max(scans), true
	case len(others) > 0:
		return slices.Max(others), true
	}
	return link.Normal, false
}

// priority returns the priority with which a package or an image competes for the site's data cap.
func (js *jobs) priority(purpose meter.Purpose) link.Priority {
	p, hasJob := js.highestPriority(purpose)
	if !hasJob && purpose == meter.Images { // an engine would go to the registry, where nothing is shared or counted
		return link.Urgent
	}
	return p
}

// priorityFunc returns a function that gives the current priority of packages or images in a queue.
func (js *jobs) priorityFunc(purpose meter.Purpose) func() link.Priority {
	return func() link.Priority {
		p, _ := js.highestPriority(purpose)
		return p
	}
}

// postpone stops the commands whose download does not fit into the monthly data cap, and returns the error to show to a package
// manager. An urgent command goes on, and only records that it exceeds the cap. The parameter owner selects the affected job. If
// owner is nil, all jobs that need files for purpose are affected.
func (js *jobs) postpone(owner *Job, purpose meter.Purpose, held *link.OverDataCapError) error {
	js.each(owner, purpose, func(j *Job) {
		switch {
		case j.cmd.Kind == api.KindScan: // a scan goes on, and reports the lists that it could not get
		case j.terms.Priority == link.Urgent:
			j.exceededCap = true
		case j.overCap == nil && j.stopAttempt != nil && held.Download.Priority != link.Urgent:
			j.overCap = held
			j.stopAttempt(ErrPostponed)
		}
	})
	return fmt.Errorf("%w: %w", contentstore.ErrHeld, held)
}

// waitsForLink reports whether any running command needs files for purpose (packages or images) and would wait for a lost link.
func (js *jobs) waitsForLink(purpose meter.Purpose) (mayWaitForLink bool) {
	js.each(nil, purpose, func(j *Job) { mayWaitForLink = mayWaitForLink || j.terms.WaitsForLink })
	return mayWaitForLink
}

// mayWaitForLink reports whether the download of a package or layer should wait for a lost link instead of failing. That is so if
// the download is for a command that may wait.
func (js *jobs) mayWaitForLink(d *download) bool {
	return d.forCommand.Load() && js.waitsForLink(d.purpose)
}

// pause is a download that stands still, with the reason.
type pause struct {
	download *download
	reason   api.WaitCode
}

// beginPause makes Job.Status report that a download waits, until the caller calls end.
func (js *jobs) beginPause(d *download, reason api.WaitCode) (end func()) {
	p := &pause{d, reason}
	js.pauses.Store(p, true)
	return func() { js.pauses.Delete(p) }
}

// recordPoll records whether the cluster has answered the agent's last poll. Downloads use that to recognise a lost link.
func (js *jobs) recordPoll(answered bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.pollFailed = !answered
	if answered {
		js.answeredAt = time.Now()
		js.extraPoll.open = false
	}
}

// lastAnswer returns when the cluster answered the last poll. It is zero if that poll has failed, or before the first one.
func (js *jobs) lastAnswer() time.Time {
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.pollFailed {
		return time.Time{}
	}
	return js.answeredAt
}

// pollsFail reports whether the cluster has not answered the agent's last poll.
func (js *jobs) pollsFail() bool { return js.lastAnswer().IsZero() }
