package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// firstLevel is the first of levelCoders.
//
// A delta has such a coder only together with its probe, so a machine that cannot run the coder refuses the delta
// before it downloads it.
const firstLevel = 18

// xzLevels has the dictionary of each level of xz, and the MiB that xz -vv reports for one thread.
var xzLevels = [...]struct {
	dict byte
	mib  int64
}{{0x0c, 3}, {0x10, 9}, {0x12, 17}, {0x14, 32}, {0x14, 48}, {0x16, 94}, {0x16, 94}, {0x18, 186}, {0x1a, 370}, {0x1c, 674}}

// levelCoders returns the coders for dpkg-deb -Zxz at other levels than 6, each with threads and without.
func levelCoders() (all []coder) {
	for level, l := range xzLevels {
		if level == 6 {
			continue
		}
		one := coder{
			matches: xzWith(xzCRC64, l.dict, false), flatten: unxzWithin(64 << 20),
			command: fmt.Sprintf("xz -%d -T1", level), memory: xzFootprint(l.mib),
		}
		several := one
		several.matches = xzWith(xzCRC64, l.dict, true)
		several.command = fmt.Sprintf("xz -%d -T2", level)
		several.blocks = &xzBlocks{check: xzCRC64, dict: l.dict, options: fmt.Sprintf("preset=%d", level), memory: one.memory}
		all = append(all, several, one)
	}
	return all
}

// levelOf returns the one of levelCoders with which a member of a package is flattened, or -1. Two levels may have the
// same header, so it tries each.
func (f *flat) levelOf(src *io.SectionReader) int {
	head := headOf(src, headLength)
	for coder := firstLevel; f.levels && coder < len(coders); coder++ {
		if coders[coder].matches(head) && f.guesses.acceptLevel(f.ctx, coder, src) {
			return coder
		}
	}
	return -1
}

// acceptLevel is accept for one of levelCoders. The part must be most of the result, and this machine must reproduce it.
func (g *guesses) acceptLevel(ctx context.Context, coder int, src *io.SectionReader) bool {
	if g == nil {
		return true
	}
	return src.Size() > g.size/2 && g.accept(ctx, coder, src, false) && g.byCoder[coder].checks > 0
}

// checkLevelProbes returns an error if parts have one of levelCoders without a probe.
func checkLevelProbes(parts []part, probes []Probe) error {
	lacksProbe := func(coder int) bool {
		return coder >= firstLevel && !slices.ContainsFunc(probes, func(p Probe) bool { return p.Coder == coder })
	}
	if uses(parts, lacksProbe) {
		return errors.New("xz has failed to make the probe for the delta")
	}
	return nil
}
