package fetch

import (
	"sync/atomic"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

// formFacts has the facts that decide in which format this machine requests deltas. It is safe for concurrent use.
type formFacts struct {
	spare atomic.Pointer[int64] // bytes of memory; nil before the first reading
}

// HandlePoll measures the free memory again if the answer to a poll brings commands.
func (f *Fetcher) HandlePoll(resp *api.PollResponse) {
	if len(resp.Commands) > 0 { // reporting on the commands needs a full-size poll anyway
		f.memoryWhenIdle()
	}
}

// WantedForm returns the delta format that the agent reports to the nodes as its preference. It uses the last reading of the free
// memory instead of measuring again, because each change of the preference makes the agent send a full-size poll.
func (f *Fetcher) WantedForm() deltaproto.Form {
	return f.formChoice(f.lastMemory()).Form()
}

// prefersCompact reports whether this machine should get a payload of size bytes through the compact delta format. The compact
// delta is slower to apply than the quick format, but is shorter by saving bytes.
func (f *Fetcher) prefersCompact(size, saving int64) bool {
	return f.formChoice(f.memoryWhenIdle()).PrefersCompact(size, saving)
}

// linkChoice returns the facts about settings and link that decide between a delta and the whole file.
func (f *Fetcher) linkChoice() deltaproto.Choice {
	return deltaproto.Choice{
		Mode:    f.cfg.Limits.Settings().Get(api.SettingAgentDeltas),
		Metered: f.mustSaveBytes(), Speed: float64(f.cfg.Limits.Speed()) / 8,
	}
}

// formChoice returns the facts that decide the format of a delta, for a machine with spare bytes of free memory.
func (f *Fetcher) formChoice(spare int64) deltaproto.Choice {
	c := f.linkChoice()
	c.Slowness = deltaproto.Slowness()
	c.Memory = spare
	c.Zstd = checkPrograms("zstd") == nil
	return c
}

// memoryWhenIdle returns how many bytes of memory the machine can spare. While a rebuild is using memory, the function returns
// the last reading instead of measuring.
func (f *Fetcher) memoryWhenIdle() int64 {
	if len(f.rebuilding)+len(f.beside) > 0 {
		return f.lastMemory()
	}
	return f.readMemory()
}

// lastMemory returns the last reading of the spare memory in bytes. It takes a reading if there is none yet.
func (f *Fetcher) lastMemory() int64 {
	if spare := f.forms.spare.Load(); spare != nil {
		return *spare
	}
	return f.readMemory()
}

// readMemory measures how many bytes of memory the machine can spare, and remembers the result.
func (f *Fetcher) readMemory() int64 {
	spare, known := f.cfg.Memory()
	if !known { // assume enough memory for any delta except that of a kernel image
		spare = rebuild.OwnMemory + rebuild.ProgramMemory
	}
	f.forms.spare.Store(&spare)
	return spare
}
