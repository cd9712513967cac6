package fetch

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

// checkDeltaPaysOff returns an error unless it is worthwhile to rebuild a file from a delta. size is the file's size, and saving
// is how many bytes the delta saves on the link. If program is true, the rebuild needs xz or zstd, so the memory for that program
// is checked too.
func (r *rebuilds) checkDeltaPaysOff(size, saving int64, program bool) error {
	if err := r.checkWorthRebuilding(size, saving, program); err != nil || !program {
		return err
	}
	return checkMemory(rebuild.LeastProgramMemory, r.memoryWhenIdle())
}

// checkWorthRebuilding returns an error unless the settings allow deltas, and a rebuild takes less time than the download that
// it saves. program says that the rebuild needs xz or zstd. Memory is not checked.
func (r *rebuilds) checkWorthRebuilding(size, saving int64, program bool) error {
	perMB := rebuild.TimeWithTokens
	if program {
		perMB = rebuild.TimeWithProgram
	}
	choice := r.linkChoice()
	switch {
	case choice.Mode == api.DeltasNever:
		return errOff
	case !choice.Pays(size, saving, perMB):
		return errFastLink
	case !program:
		return nil
	}
	if checkPrograms("xz") != nil && checkPrograms("zstd") != nil {
		return fmt.Errorf("%w: it has neither xz nor zstd", errUnable)
	}
	return nil
}

// mustSaveBytes reports whether bytes on the site's link should be saved, even if downloads seem fast. That is so on a metered
// link. It is also so if the agent uses a node inside the site that fetches on demand, because downloads from that node only show
// the speed of the local network.
func (r *rebuilds) mustSaveBytes() bool { return r.metered() || r.onDemand() }

// listPatience is how long a node may take for the delta to a list, beyond the time of the whole download.
const listPatience = time.Minute

// withDeltaTimeout limits the wait for a node to make the delta for a package list of size bytes. The limit is a little longer
// than the download of the whole list would take. There is no limit if bytes on the link must be saved.
func (r *rebuilds) withDeltaTimeout(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	if r.mustSaveBytes() || r.limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasAlways {
		return context.WithCancel(ctx)
	}
	speed := cmp.Or(r.limits.Speed(), ratePerDownload).BytesPerSecond()
	return context.WithTimeoutCause(ctx, listPatience+time.Duration(float64(size)/speed*float64(time.Second)), errFastLink)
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
