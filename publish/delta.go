package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/failover"
	"redflag/payload/pack"
	"redflag/trust"
)

// deltas creates the deltas to the file at path that are small enough compared with a
// download of length bytes.
func (p *Publisher) deltas(ctx context.Context, work, path string, to trust.Target, length int64) ([]part, error) {
	if p.Deltas == 0 && len(p.DeltaFrom) == 0 {
		return nil, nil
	}
	signed, err := p.signedTargets(ctx)
	if err != nil {
		return nil, err
	}
	from, err := p.origins(earlierThan(to, signed), to)
	if err != nil {
		return nil, err
	}
	var made []part
	for i, old := range from {
		if length < worthADelta || len(made) == api.MaxDeltas {
			break
		}
		if slices.ContainsFunc(from[:i], func(t trust.Target) bool { return sameContent(t, old) }) {
			continue // a delta is named by the content of its base
		}
		d, err := p.delta(ctx, filepath.Join(work, fmt.Sprint(i)), path, old, to, length)
		if p.scoped && api.CodeOf(err) == api.CodeNotFound {
			p.warn("a delta from "+old.Custom.Version+" is left out: that version is not published for your scope alone", "")
			continue
		}
		if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeUnavailable {
			// After a restore without payloads, the earlier version may never come back.
			err = e.WithHint("%s; if that version is lost, publish with --deltas 0 and without --delta-from", cmp.Or(e.Hint, "try again later"))
		}
		if err != nil {
			return nil, fmt.Errorf("delta from %s: %w", old.Custom.Version, err)
		}
		// Another version of this program, or another level, may have made other bytes for the same pair.
		replaces := func(t trust.Target) bool { return t.Path == d.target.Path && t.SHA256 != d.target.SHA256 }
		if d.path != "" && !slices.ContainsFunc(signed, replaces) {
			made = append(made, withSignedCompact(d, signed))
		}
	}
	return made, nil
}

func sameContent(a, b trust.Target) bool {
	_, sumA := a.Content()
	_, sumB := b.Content()
	return sumA == sumB
}

// origins returns the published versions to make deltas from: those in DeltaFrom, and the
// newest earlier ones.
func (p *Publisher) origins(earlier []trust.Target, to trust.Target) ([]trust.Target, error) {
	var from []trust.Target
	for _, version := range p.DeltaFrom {
		i := slices.IndexFunc(earlier, func(t trust.Target) bool { return t.Custom.Version == version })
		if i < 0 {
			return nil, api.Errorf(api.CodeNotFound, "there is no earlier version %s of %s to make a delta from", version, to.Custom.Name).
				WithHint("redflag artifacts lists the published versions")
		}
		from = append(from, earlier[i])
	}
	for _, t := range earlier[:min(p.Deltas, len(earlier))] {
		if !slices.ContainsFunc(from, func(o trust.Target) bool { return o.Path == t.Path }) {
			from = append(from, t)
		}
	}
	return from, nil
}

// signedTargets returns what the publisher's role has signed.
func (p *Publisher) signedTargets(ctx context.Context) ([]trust.Target, error) {
	current, err := p.current(ctx)
	if err != nil || current == nil {
		return nil, err
	}
	signed, err := p.Keys.Check(p.role(), current, time.Now())
	if err != nil && p.Role != "" {
		return nil, nil // its keys were revoked: no earlier version can be trusted
	}
	if err != nil {
		return nil, err
	}
	return slices.Collect(maps.Values(signed.Targets)), nil
}

// earlierThan returns the signed versions before to, newest first.
func earlierThan(to trust.Target, signed []trust.Target) (out []trust.Target) {
	_, sum := to.Content()
	for _, t := range signed {
		order, err := trust.CompareVersions(t.Custom.Version, to.Custom.Version)
		_, its := t.Content()
		if err == nil && order < 0 && t.Custom.Name == to.Custom.Name && t.Path == api.TargetPath(t.Custom.Name, t.Custom.Version) && its != sum && t.Validate() == nil {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b trust.Target) int {
		order, _ := trust.CompareVersions(b.Custom.Version, a.Custom.Version)
		return order
	})
	return out
}

// delta creates one delta. The path of the result is empty if the delta is too large.
func (p *Publisher) delta(ctx context.Context, work, path string, old, to trust.Target, length int64) (part, error) {
	before := work + ".old"
	if err := failover.Do(ctx, p.Client, func() error { return p.fetch(ctx, old, before) }); err != nil {
		return part{}, err
	}
	p.progress(StepDelta, 0, 1)
	made := work + ".delta"
	if err := rebuild.MakeFiles(ctx, made, before, path, max(p.Level, 1)); err != nil {
		return part{}, err
	}
	fromLength, fromSum := old.Content()
	toLength, toSum := to.Content()
	d, err := p.shorter(part{target: to}, made, length, deltaMost, &api.Coding{
		Method: api.CodingDelta, Length: toLength, SHA256: toSum,
		From: &api.CodingFrom{Version: old.Custom.Version, Length: fromLength, SHA256: fromSum},
	})
	if err == nil && worthCompacting(d) {
		d, err = p.withCompact(ctx, d, before, path)
	}
	if err != nil {
		return part{}, err
	}
	p.progress(StepDelta, 1, 1)
	return d, nil
}

// fetch downloads a published payload and decompresses it. It verifies the bytes against
// the signed target.
func (p *Publisher) fetch(ctx context.Context, t trust.Target, to string) error {
	return p.make(to, func(w io.Writer) error {
		return failover.Download(ctx, p.Client, "/v1/payloads/"+t.SHA256, func(body io.Reader) error {
			body = p.watch(StepFetch, body, t.Length)
			length, sum := t.Content()
			if t.Custom.Coding == nil {
				return trust.CopyVerified(w, body, length, sum)
			}
			z, err := pack.NewReader(body, length)
			if err != nil {
				return err
			}
			return errors.Join(trust.CopyVerified(w, z, length, sum), z.Close())
		})
	})
}
