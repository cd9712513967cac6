package fetch

import (
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/swarm"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

// rebuilds decides whether a delta pays off on this machine and in which format, and lets the rebuilds from deltas take turns,
// because they need much memory. Payloads and cached files share it. It is safe for concurrent use.
type rebuilds struct {
	dir      string               // has the temporary files
	memory   func() (int64, bool) // see Config.Memory
	free     func() int64         // see Config.Free
	metered  func() bool          // see Config.Metered
	onDemand func() bool          // reports whether the agent's node is inside the site, and fetches on demand
	limits   *swarm.Limits
	jobs     *jobs
	log      hclog.Logger

	// turn is held while a file is rebuilt. It guards interrupted, and the files at scratchPath and baseScratch.
	turn chan struct{}
	// beside is held while a small package is rebuilt beside that file. It guards the files at besideScratch. No rebuild
	// holds both.
	beside      chan struct{}
	interrupted interruptedRebuilds

	spare      atomic.Pointer[int64] // bytes of memory; nil before the first reading
	begun      begunDeltas
	zstdTrials zstdTrials
}

// openRebuilds prepares the rebuilds in the directory of the cache, and removes the temporary files that a crash has left there.
func openRebuilds(cfg Config, jobs *jobs, log hclog.Logger) *rebuilds {
	dir := filepath.Join(cfg.DataDir, "mirror")
	r := &rebuilds{
		dir: dir, memory: cfg.Memory, free: cfg.Free, metered: cfg.Metered, onDemand: cfg.Nodes.OnDemand, limits: cfg.Limits, jobs: jobs, log: log,
		turn: make(chan struct{}, 1), beside: make(chan struct{}, 1),
		interrupted: interruptedRebuilds{filepath.Join(dir, "interrupted")}, begun: begunDeltas{filepath.Join(dir, "begun")},
	}
	r.interrupted.tidy()
	_ = os.Remove(r.scratchPath()) // an error only wastes some space
	_ = os.Remove(r.baseScratch()) // likewise
	r.removeBesideScratch()
	return r
}

// HandlePoll measures the free memory again if the answer to a poll brings commands.
func (f *Fetcher) HandlePoll(resp *api.PollResponse) {
	if len(resp.Commands) > 0 { // reporting on the commands needs a full-size poll anyway
		f.rebuilds.memoryWhenIdle()
	}
}

// WantedForm returns the delta format that the agent reports to the nodes as its preference. It uses the last reading of the free
// memory instead of measuring again, because each change of the preference makes the agent send a full-size poll.
func (f *Fetcher) WantedForm() deltaproto.Form {
	return f.rebuilds.formChoice(f.rebuilds.lastMemory()).Form()
}

// prefersCompact reports whether this machine should get a payload of size bytes through the compact delta format. The compact
// delta is slower to apply than the quick format, but is shorter by saving bytes.
func (r *rebuilds) prefersCompact(size, saving int64) bool {
	return r.formChoice(r.memoryWhenIdle()).PrefersCompact(size, saving)
}

// linkChoice returns the facts about settings and link that decide between a delta and the whole file.
func (r *rebuilds) linkChoice() deltaproto.Choice {
	return deltaproto.Choice{
		Mode:    r.limits.Settings().Get(api.SettingAgentDeltas),
		Metered: r.mustSaveBytes(), Speed: float64(r.limits.Speed()) / 8,
	}
}

// formChoice returns the facts that decide the format of a delta, for a machine with spare bytes of free memory.
func (r *rebuilds) formChoice(spare int64) deltaproto.Choice {
	c := r.linkChoice()
	c.Slowness = deltaproto.Slowness()
	c.Memory = spare
	c.Zstd = checkPrograms("zstd") == nil
	return c
}

// memoryWhenIdle returns how many bytes of memory the machine can spare. While a rebuild is using memory, the function returns
// the last reading instead of measuring.
func (r *rebuilds) memoryWhenIdle() int64 {
	if len(r.turn)+len(r.beside) > 0 {
		return r.lastMemory()
	}
	return r.readMemory()
}

// lastMemory returns the last reading of the spare memory in bytes. It takes a reading if there is none yet.
func (r *rebuilds) lastMemory() int64 {
	if spare := r.spare.Load(); spare != nil {
		return *spare
	}
	return r.readMemory()
}

// readMemory measures how many bytes of memory the machine can spare, and remembers the result.
func (r *rebuilds) readMemory() int64 {
	spare, known := r.memory()
	if !known { // assume enough memory for any delta except that of a kernel image
		spare = rebuild.OwnMemory + rebuild.ProgramMemory
	}
	r.spare.Store(&spare)
	return spare
}
