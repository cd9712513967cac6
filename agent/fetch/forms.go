package fetch

import (
	"sync/atomic"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/protocol"
)

// formFacts has what the choice of a form must remember. It is safe for concurrent use.
type formFacts struct {
	mixed atomic.Bool           // deltaproto.Choice.Mixed
	spare atomic.Pointer[int64] // bytes of memory; nil before the first reading
}

// Polled takes the answer to a poll. An earlier node does not say which agents the site has.
func (m *Mirror) Polled(resp *api.PollResponse) {
	m.forms.mixed.Store(resp.MixedSite || resp.Protocol < protocol.Releases)
	if len(resp.Commands) > 0 { // their reports take a whole poll anyway
		m.memoryWhenIdle()
	}
}

// WantedForm returns the form for api.Link.Deltas. Each change costs a whole poll, so it takes the memory as the last
// command or download has found it.
func (m *Mirror) WantedForm() deltaproto.Form {
	c := m.formChoice(m.lastMemory())
	c.Mixed = false // the node knows that first
	return c.Form()
}

// PrefersCompact reports whether this machine should get a payload of size bytes by its compact delta, which is
// saving bytes shorter than the quick one.
func (m *Mirror) PrefersCompact(size, saving int64) bool {
	return m.formChoice(m.memoryWhenIdle()).PrefersCompact(size, saving)
}

// linkChoice returns the facts that decide between a delta and the whole file.
func (m *Mirror) linkChoice() deltaproto.Choice {
	return deltaproto.Choice{
		Mode:    m.cfg.Limits.Settings().Get(api.SettingAgentDeltas),
		Metered: m.thrifty(), Speed: float64(m.cfg.Limits.Speed()) / 8,
	}
}

// formChoice adds the facts that decide the form, for a machine that can spare some bytes of memory.
func (m *Mirror) formChoice(spare int64) deltaproto.Choice {
	c := m.linkChoice()
	c.Mixed = m.forms.mixed.Load()
	c.Slowness = deltaproto.Slowness()
	c.Memory = spare
	c.Zstd = hasPrograms("zstd") == nil
	return c
}

// memoryWhenIdle reads how many bytes the machine can spare. During a rebuild it returns the last reading.
func (m *Mirror) memoryWhenIdle() int64 {
	if len(m.rebuilding) > 0 {
		return m.lastMemory()
	}
	return m.readMemory()
}

// lastMemory returns the last result of readMemory, or else the first.
func (m *Mirror) lastMemory() int64 {
	if spare := m.forms.spare.Load(); spare != nil {
		return *spare
	}
	return m.readMemory()
}

func (m *Mirror) readMemory() int64 {
	spare, known := m.cfg.Memory()
	if !known { // enough for all but the image of a kernel
		spare = rebuild.OwnMemory + rebuild.ProgramMemory
	}
	m.forms.spare.Store(&spare)
	return spare
}
