package apt

import (
	"context"
	"strings"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
)

// apt asks for a list in one compressed form after the other, and at last for the unpacked one. The signed index names
// the SHA-256 of each. So if the agent can get the unpacked list without a download of the whole, the transport refuses
// the other forms, and apt checks what it gets as always.

// serveList answers a request for a list that the agent can get unpacked, and reports whether it has.
func (m *method) serveList(ctx context.Context, msg Message, c api.Content) bool {
	if !m.unpacks || msg.Get("Index-File") != "true" {
		return false
	}
	wanted, form, ok := wantedList(msg.Get("Filename"), c)
	if !ok {
		return false
	}
	if _, ready := m.unpacked.Load(wanted.plain.SHA256); !ready {
		if _, tried := m.tried.LoadOrStore(c.SHA256, true); tried || m.prepare(ctx, wanted, m.earlier.lists(msg.Get("Filename"), form, wanted.plain)) != nil {
			return false
		}
		m.unpacked.Store(wanted.plain.SHA256, true)
	}
	if form != "" {
		m.fail(msg, "RedFlag has this list unpacked")
	}
	return form != ""
}

// prepare makes the agent get an unpacked list, with the help of the first of the machine's versions that is intact.
func (m *method) prepare(ctx context.Context, wanted list, versions []list) error {
	how := local.List{Packed: wanted.packed}
	for _, base := range versions {
		same := base.plain.SHA256 == wanted.plain.SHA256
		if !same && (wanted.packed.Size < deltaproto.LeastSize || base.packed.Validate() != nil) || base.give(ctx, m.agent) != nil {
			continue
		}
		how.Base, how.BasePacked = base.plain, base.packed
		if folder, ok := strings.CutSuffix(wanted.packed.Origins[0], "/"+wanted.packed.SHA256); ok { // a source keeps earlier lists by their hash for some days
			how.BasePacked.Origins = []string{folder + "/" + base.packed.SHA256}
		}
		break
	}
	wanted.plain.Origins = wanted.packed.Origins // they name it in logs
	return m.agent.Prepare(ctx, wanted.plain, how)
}

// prepareIndex does the same for the index of a patch set, which apt saves as file. Without it, the agent fetches the whole.
func (m *method) prepareIndex(ctx context.Context, index api.Content, file string) {
	kept := m.earlier.index(file, index)
	if base := kept.content(); base.Size > 0 && m.agent.GiveFile(ctx, base, kept.path) == nil {
		_ = m.agent.Prepare(ctx, index, local.List{Packed: index, Base: base, BasePacked: base})
	}
}
