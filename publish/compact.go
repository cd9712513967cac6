package publish

import (
	"context"
	"reflect"
	"slices"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/trust"
)

const (
	// largestCompacted is the largest payload that gets compact deltas, in bytes. They take much longer to make, and the
	// operator waits for each.
	largestCompacted = 256 << 20
	// compactMost is the largest useful size of a compact delta, in percent of the quick one.
	compactMost = 90
)

// worthCompacting reports whether the compact format of a delta can save enough for its time, and for its room in the
// signed metadata.
func worthCompacting(d part) bool {
	length, _ := d.target.Content()
	return d.path != "" && d.target.Length >= worthADelta && length <= largestCompacted
}

// withCompact adds the compact format to a delta between two files, if it is short enough.
func (p *Publisher) withCompact(ctx context.Context, d part, base, result string) (part, error) {
	path := d.path + ".compact"
	if err := rebuild.MakeCompactFiles(ctx, path, base, result); err != nil {
		return d, err
	}
	t, err := p.describe(path, d.target.Custom.Name, d.target.Custom.Version)
	if err != nil || t.Length*100 > d.target.Length*compactMost {
		return d, err
	}
	d.compact = path
	d.target.Custom.Compact = &api.CompactDelta{Length: t.Length, SHA256: t.SHA256, InfoHash: t.Custom.InfoHash, PieceLength: t.Custom.PieceLength}
	return d, nil
}

// withSignedCompact lets a publication be repeated if another version of this program has signed its delta without a
// compact format, or with other bytes. A signed target never changes.
func withSignedCompact(d part, signed []trust.Target) part {
	i := slices.IndexFunc(signed, func(t trust.Target) bool { return t.Path == d.target.Path })
	if i >= 0 && !reflect.DeepEqual(signed[i].Custom.Compact, d.target.Custom.Compact) {
		d.target.Custom.Compact = signed[i].Custom.Compact
		d.compact = ""
	}
	return d
}
