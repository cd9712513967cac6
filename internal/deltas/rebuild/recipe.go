package rebuild

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"redflag/payload/delta"
)

// recipe is what a delta says before its patch.
type recipe struct {
	base, result int64 // lengths of the flat forms
	parts        []part
	newer        bool // the flat forms are those of version 2
	compact      bool // the patch has the form Compact, as its own first bytes say
}

// part is a compressed part of a file.
type part struct {
	at, length int64 // in the flat file
	coder      int
	parts      []part
}

// Needs is what a machine must have to apply a delta.
type Needs struct {
	// Programs must be in its PATH.
	Programs []string `json:"programs,omitempty"`
	// Scratch is the disk space in bytes for the flat form of the base.
	Scratch int64 `json:"scratch,omitempty"`
	// JobScratch is the same for one job at a time.
	JobScratch int64 `json:"job_scratch,omitempty"`
	// Memory is the most bytes that an agent and its programs take together, without jobs.
	Memory int64 `json:"memory,omitempty"`
	// LeastMemory is the same with one job at a time. A node's stored record of a delta may lack it, and JobScratch.
	LeastMemory int64 `json:"least_memory,omitempty"`
}

// Disk returns the disk space in bytes, in addition to the delta and its result.
func (n Needs) Disk() int64 {
	if unknown := n.LeastMemory == 0; unknown && len(n.Programs) > 0 {
		return n.Scratch + min(3*n.Scratch, usualJobScratch)
	}
	return n.Scratch + n.JobScratch
}

// ReadNeeds reads the beginning of a delta whose result has this length.
func ReadNeeds(src io.Reader, length int64) (Needs, error) {
	patch := bufio.NewReader(src)
	if isCompact(patch) {
		return Needs{Memory: OwnMemory}, nil
	}
	if !hasRecipe(patch) {
		return Needs{}, nil
	}
	r, err := readRecipe(patch, length)
	return r.needs(length), err
}

// needs returns those for a result of this length.
func (r *recipe) needs(length int64) Needs {
	return Needs{
		Programs: programsOf(nil, r.parts), Scratch: r.base, JobScratch: r.diskForJobs(length),
		Memory: r.ownMemory() + memoryOf(r.parts), LeastMemory: r.ownMemory() + leastMemoryOf(r.parts),
	}
}

// ownMemory returns the most bytes that this process takes.
func (r *recipe) ownMemory() int64 {
	if r.compact {
		return OwnMemory
	}
	return ownMemoryQuick
}

func programsOf(names []string, parts []part) []string {
	for _, p := range parts {
		if name := coders[p.coder].program(); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
		names = programsOf(names, p.parts)
	}
	return names
}

// forms returns those of the base.
func (r *recipe) forms() forms {
	f := forms{newer: r.newer, sized: uses(r.parts, func(coder int) bool { return coders[coder].sized })}
	f.levels = uses(r.parts, func(coder int) bool { return coder >= firstLevel })
	f.withXz = r.compact && slices.Contains(programsOf(nil, r.parts), "xz")
	for _, kernel := range kernelCoders {
		if uses(r.parts, func(coder int) bool { return coder == kernel }) {
			f.kernels = append(f.kernels, kernel)
		}
	}
	return f
}

func uses(parts []part, is func(coder int) bool) bool {
	return slices.ContainsFunc(parts, func(p part) bool { return is(p.coder) || uses(p.parts, is) })
}

func (r *recipe) encode() []byte {
	head := magic
	if r.newer {
		head = magicNewer
	}
	return appendParts(appendNumbers([]byte(head), r.base, r.result), r.parts, 0)
}

func appendParts(b []byte, parts []part, at int64) []byte {
	b = appendNumbers(b, int64(len(parts)))
	for _, p := range parts {
		b = appendParts(appendNumbers(b, p.at-at, int64(p.coder), p.length), p.parts, p.at)
		at = p.at + p.length
	}
	return b
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func hasRecipe(patch *bufio.Reader) bool {
	head, _ := patch.Peek(len(magic)) // a shorter file has none
	return string(head) == magic || string(head) == magicNewer
}

func isCompact(patch *bufio.Reader) bool {
	head, _ := patch.Peek(len(magicCompact)) // a shorter file is no patch
	return string(head) == magicCompact
}

// readRecipe reads the recipe for a file of this length.
func readRecipe(src *bufio.Reader, length int64) (recipe, error) {
	if !hasRecipe(src) {
		return recipe{}, delta.ErrFormat
	}
	head := make([]byte, len(magic))
	_, _ = src.Read(head) // hasRecipe has buffered it
	in := &recipeReader{src: src, partsLeft: maxParts}
	r := recipe{newer: string(head) == magicNewer, base: in.number(1 << 50), result: in.number(mostFlat(length))}
	r.parts = in.parts(0, r.result, maxDepth)
	if in.err != nil {
		return recipe{}, fmt.Errorf("%w: %w", delta.ErrFormat, in.err)
	}
	r.compact = isCompact(src)
	return r, nil
}

// recipeReader keeps its first error, and reads zeros after it.
type recipeReader struct {
	src       io.ByteReader
	partsLeft int64
	hasKernel bool
	err       error
}

func (in *recipeReader) number(most int64) int64 {
	if in.err != nil {
		return 0
	}
	n, err := binary.ReadUvarint(in.src)
	if err == nil && n > uint64(most) {
		err = fmt.Errorf("its recipe has %d where the limit is %d", n, most)
	}
	if in.err = err; err != nil {
		return 0
	}
	return int64(n)
}

// parts reads the parts between two offsets, which may be nested depth deep.
func (in *recipeReader) parts(at, end int64, depth int) (parts []part) {
	most := in.partsLeft
	if depth == 0 {
		most = 0
	}
	count := in.number(most)
	in.partsLeft -= count
	for range count {
		p := part{at: at + in.number(end-at), coder: int(in.number(int64(len(coders) - 1)))}
		if in.err == nil && depth < maxDepth && !coders[p.coder].inArchives { // two such programs would take twice the memory
			in.err = fmt.Errorf("coder %d is beyond the limit for files in an archive", p.coder)
		}
		c := &coders[p.coder]
		longest := end - p.at
		if c.isKernel() {
			longest = min(longest, mostKernel)
			if in.err == nil && in.hasKernel { // its program takes long to start, also for a few bytes
				in.err = errors.New("a second kernel is beyond the limit")
			}
			in.hasKernel = true
		}
		p.length = in.number(longest)
		at = p.at + p.length
		within := depth - 1
		if c.command == "" || c.isKernel() {
			within = 0 // neither tokens nor a kernel are an archive
		}
		p.parts = in.parts(p.at, at, within)
		parts = append(parts, p)
	}
	return parts
}
