package fetch

import (
	"cmp"
	"slices"
	"time"

	"redflag/agent/host/versions"
	"redflag/api"
)

const (
	// extraPollPause is the least time between two polls on behalf of neighbours, and extraPollWait how long neighbours
	// wait for the answer to one.
	extraPollPause = time.Minute
	extraPollWait  = 15 * time.Second
	// maxCommands limits the commands that are read from the journal for a neighbour, and the prefetches that are remembered.
	maxCommands = 64
)

// extraPoll is the last poll that the question of a neighbour has caused.
type extraPoll struct {
	at   time.Time
	open bool // it has no answer yet
}

// willFetchFirst reports whether neighbours should wait for this machine to fetch a version first. They should if this machine is about
// to fetch the version and may use a delta. The command for that may still be waiting at the node, so willFetchFirst may request an
// early poll.
func (js *jobs) willFetchFirst(artifact, version string) bool {
	if api.CheckID("artifact", artifact) != nil {
		return false
	}
	if cur, err := js.versions.Current(artifact); err != nil || cur == nil || cur.Version == version {
		return false
	}
	wanted := func(c *api.Command) bool {
		installs := c.Kind == api.KindInstall || c.Kind == api.KindUpdateAgent
		return installs && c.Artifact == artifact && c.Version == version
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.all {
		if wanted(&j.cmd) {
			return !j.follows && j.terms.Waiting == "" && !j.terms.Changing
		}
	}
	if js.journalHas(wanted) { // a new command is in the journal before its job exists
		return true
	}
	if js.pollFailed {
		return false
	}
	poll := &js.extraPoll
	if time.Since(poll.at) >= extraPollPause {
		*poll = extraPoll{time.Now(), true}
		js.requestPoll()
	}
	return poll.open && time.Since(poll.at) < extraPollWait
}

// journalHas reports whether the journal has an unfinished command that matches. It reports false if the journal has more than
// maxCommands unfinished commands.
func (js *jobs) journalHas(matches func(*api.Command) bool) bool {
	ids, _ := js.journal.Held()
	return len(ids) <= maxCommands && slices.ContainsFunc(ids, func(id string) bool {
		entry, _ := js.journal.Get(id)
		return entry != nil && matches(&entry.Command)
	})
}

// describeUse returns a text that says what this machine does with a version, for the person who imports that version from a USB
// stick. It returns "" if the machine has neither the version nor a command for it.
func (js *jobs) describeUse(artifact, version string) string {
	if use := js.describeUseByJobs(artifact, version); use != "" {
		return use
	}
	var cur *versions.Record
	if api.CheckID("artifact", artifact) == nil { // the name of an image is no valid ID
		cur, _ = js.versions.Current(artifact)
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	switch {
	case cur != nil && cur.Version == version:
		return "installed"
	case cur != nil && artifact != api.PatchesArtifact && versionOrder(cur.Version, version) > 0:
		return "the later version " + cur.Version + " is installed"
	case slices.Contains(js.prefetched, artifact+" "+version):
		return "fetched for later"
	}
	return ""
}

// describeUseByJobs describes what the running commands do with a version. It returns "" if no command concerns the artifact.
func (js *jobs) describeUseByJobs(artifact, version string) (use string) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.all {
		switch waiting := cmp.Or(j.terms.Stalled, j.terms.Waiting); {
		case j.cmd.Artifact != artifact || j.cmd.Version == "":
		case j.stickBase == version:
			use = "the base for version " + j.cmd.Version + ", of which only a delta crosses the link"
		case j.cmd.Version != version:
			use = cmp.Or(use, "a command asks for version "+j.cmd.Version+" instead; the files are used where they are the same, or a delta builds on them")
		case waiting != "":
			return "waiting: " + waiting
		case j.cmd.Kind.ChangesMachine():
			return "installing"
		default:
			return "fetching it for later"
		}
	}
	return use
}

// RecordSuccess records that the job's command has succeeded. After a prefetch, the import of a USB stick can then say that
// the machine already has the version.
func (j *Job) RecordSuccess() {
	if j.cmd.Kind != api.KindPrefetchImage && j.cmd.Kind != api.KindPrefetchPatches {
		return
	}
	jobs := j.fetcher.jobs
	j.locked(func() {
		jobs.prefetched = append(jobs.prefetched, j.cmd.Artifact+" "+j.cmd.Version)
		jobs.prefetched = jobs.prefetched[max(0, len(jobs.prefetched)-maxCommands):]
	})
}
