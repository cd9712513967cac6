package fetch

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
	"redflag/payload/delta"
)

// patchList asks a node for the delta from an earlier list of packages to the list c, applies it, and adds c to the cache.
func (dl *deltas) patchList(ctx context.Context, d *download, c api.Content, l *local.List, p *contentstore.Progress) error {
	req := deltaproto.Request{Result: l.Packed, Base: l.BasePacked, Unpacked: true}
	var node string
	var a deltaproto.Answer
	err := dl.reach.retryOverLink(ctx, d, func(ctx context.Context) (err error) {
		asking, stop := dl.rebuilds.withDeltaTimeout(ctx, l.Packed.Size)
		defer stop()
		node, a, err = dl.askNodes(asking, d, &req)
		if err != nil {
			return cmp.Or(context.Cause(asking), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := dl.fetch(ctx, d, node, a.Delta, false); err != nil {
		return fmt.Errorf("get the delta: %w", err)
	}
	var applying error // unlike the errors of Section, this error may be the delta's fault
	err = dl.cache.store.Section(a.Delta.SHA256, func(patch *io.SectionReader) error {
		return dl.cache.store.Section(l.Base.SHA256, func(base *io.SectionReader) error {
			applying = dl.cache.addWritten(ctx, c, func(w io.Writer) error { return delta.Apply(progressWriter{w, p}, base, base.Size(), c.Size, patch) })
			return applying
		})
	})
	req.Failed = isDeltaWrong(applying)
	if req.Failed {
		_, _ = dl.post(ctx, d, node, &req) // if this report is lost, the next machine sends one
	}
	if err != nil {
		return err
	}
	dl.cache.store.SetModified(c.SHA256, a.Modified)
	dl.usage.record(meter.Packages, api.MirrorUsage{Rebuilt: 1, Saved: l.Packed.Size - a.Delta.Size})
	return nil
}
