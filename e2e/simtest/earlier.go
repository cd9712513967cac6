package simtest

import (
	"redflag/api"
	"redflag/internal/wire/protocol"
)

// Age makes the machine's agent poll like that of 1.0.0 from now on. It still installs like the present one, except that it
// ignores exclusions.
func (m *Machine) Age() {
	m.note(func(r *Record) { r.Earlier = true })
}

// aroundPoll removes from the poll of an earlier agent what that neither sends nor understands.
func (m *Machine) aroundPoll(req *api.PollRequest, resp *api.PollResponse, send func() error) error {
	var earlier bool
	m.note(func(r *Record) { earlier = r.Earlier })
	if !earlier {
		return send()
	}
	req.Protocol = protocol.Calendars
	for _, r := range req.Reports {
		if r.Log != nil && r.Log.Patches != nil {
			r.Log.Patches.Versions = nil
			r.Log.Patches.Unhealthy = ""
			r.Log.Patches.Unchanged = false
			r.Log.Patches.Skipped = false
		}
	}
	err := send()
	if resp.CutOff {
		resp.Waiting = nil
	}
	for _, c := range resp.Commands {
		if c.Terms != nil {
			c.Terms.SkipsEmpty = false
		}
	}
	return err
}
