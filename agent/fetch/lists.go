package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/p2p/contentstore"
	"redflag/payload/delta"
)

// Lists of packages change a little every day, and only their unpacked forms are alike. Most sources do not offer
// that form, so a machine gets it from itself, from a neighbour or from a delta, and otherwise not at all: its
// package manager then asks for the packed list, which is content like any other.

// take adds a file that this machine has to the store.
func (m *Mirror) take(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.ParseInt(r.URL.Query().Get(local.ParamSize), 10, 64) // Validate refuses 0
	c := api.Content{SHA256: r.PathValue("sha256"), Size: size}
	err := c.Validate()
	if err == nil && m.Has(c) {
		_, err = io.Copy(io.Discard, io.LimitReader(r.Body, size))
	} else if err == nil {
		if err = m.Add(r.Context(), c, r.Body); err == nil {
			modified, _ := time.Parse(time.RFC3339, r.URL.Query().Get(local.ParamModified))
			m.store.SetModified(c.SHA256, modified)
		}
	}
	answer(w, struct{}{}, err)
}

// fetchList gets an unpacked list, or returns contentstore.ErrDeclined.
func (m *Mirror) fetchList(ctx context.Context, c api.Content, l *local.List, p *contentstore.Progress) (from string, err error) {
	if m.Has(l.Packed) {
		return "", contentstore.ErrDeclined
	}
	var whyWhole error
	able := l.Packed.Size >= deltaproto.LeastSize && m.Has(l.Base)
	if able {
		whyWhole = m.Pays(0, 0, false) // on any link: a patch takes less time than the unpacking that it replaces
		able = whyWhole == nil
	}
	s := m.elect(ctx, c, able, m.adding(ctx, c, p))
	defer m.roles.Delete(c.SHA256)
	if s.role == roleLends {
		m.count(api.MirrorUsage{Contents: 1, FromPeers: l.Packed.Size})
		m.store.SetModified(c.SHA256, s.modified)
		from = s.holder
	} else if s.holder != "" {
		from = m.fromNeighbour(ctx, c, s, p)
	}
	if from == "" && able && !m.atHand(ctx, Needed{Content: l.Packed}) {
		if whyWhole = m.patchList(ctx, c, l, p); whyWhole == nil {
			from = "delta"
		}
	}
	if from != "" {
		m.cfg.Meter.Got(l.Packed.Size)
		return from, nil
	}
	if whyWhole != nil && ctx.Err() == nil && !errors.Is(whyWhole, contentstore.ErrHeld) {
		m.noDelta(ctx, l.Packed, whyWhole)
	}
	return "", contentstore.ErrDeclined
}

// patchList adds a list to the store, which it makes from the base and a delta.
func (m *Mirror) patchList(ctx context.Context, c api.Content, l *local.List, p *contentstore.Progress) error {
	req := deltaproto.Request{Result: l.Packed, Base: l.BasePacked, Unpacked: true}
	var node string
	var a deltaproto.Answer
	err := m.overLink(ctx, func(ctx context.Context) (err error) {
		asking, stop := m.whileWorthIt(ctx, l.Packed.Size)
		defer stop()
		node, a, err = m.askForDelta(asking, &req)
		if err != nil {
			return cmp.Or(context.Cause(asking), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !a.Unpacked {
		return errors.New("the node makes no deltas for lists; upgrade it")
	}
	if err := m.fetchDelta(ctx, a.Delta, false); err != nil {
		return fmt.Errorf("get the delta: %w", err)
	}
	var applying error // unlike the errors of Section, it may be the fault of the delta
	err = m.store.Section(a.Delta.SHA256, func(patch *io.SectionReader) error {
		return m.store.Section(l.Base.SHA256, func(base *io.SectionReader) error {
			applying = m.add(ctx, c, func(w io.Writer) error { return delta.Apply(counted{w, p}, base, base.Size(), c.Size, patch) })
			return applying
		})
	})
	if req.Failed = isWrong(applying); req.Failed {
		_, _ = m.postDelta(ctx, node, &req) // if this is lost, the next machine reports it
	}
	if err != nil {
		return err
	}
	m.store.SetModified(c.SHA256, a.Modified)
	m.count(api.MirrorUsage{Rebuilt: 1, Saved: l.Packed.Size - a.Delta.Size})
	return nil
}

// listPatience is how long a node may take for the delta to a list, beyond the time of the whole download.
const listPatience = time.Minute

// whileWorthIt limits the wait for a node that is busy with other deltas, unless the bytes cost money.
func (m *Mirror) whileWorthIt(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	if m.thrifty() || m.cfg.Limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasAlways {
		return context.WithCancel(ctx)
	}
	speed := cmp.Or(m.cfg.Limits.Speed(), ratePerTurn).BytesPerSecond()
	return context.WithTimeoutCause(ctx, listPatience+time.Duration(float64(size)/speed*float64(time.Second)), errFastLink)
}
