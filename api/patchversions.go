package api

import "slices"

// PatchVersions says which versions of a patch set concern one machine.
type PatchVersions struct {
	// Changed has the versions that the command has installed, even if it has then failed or undone that.
	Changed PackageBits `json:"changed,omitempty" cbor:"1,keyasint,omitempty"`
	// Had has the versions that were installed before.
	Had PackageBits `json:"had,omitempty" cbor:"2,keyasint,omitempty"`
}

func (v *PatchVersions) trim() *PatchVersions {
	if v == nil {
		return nil
	}
	const most = maxPatchPackages / 8
	return &PatchVersions{Changed: v.Changed[:min(len(v.Changed), most)], Had: v.Had[:min(len(v.Had), most)]}
}

// PackageBits is a set of positions in PatchSet.Packages. Position i is bit i%8 of byte i/8, the lowest bit first.
type PackageBits []byte

// Has reports whether b contains a position.
func (b PackageBits) Has(i int) bool { return i/8 < len(b) && b[i/8]&(1<<(i%8)) != 0 }

// Add adds a position.
func (b *PackageBits) Add(i int) {
	if missing := i/8 + 1 - len(*b); missing > 0 {
		*b = slices.Concat(*b, make(PackageBits, missing))
	}
	(*b)[i/8] |= 1 << (i % 8)
}
