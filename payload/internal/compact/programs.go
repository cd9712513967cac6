package compact

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
)

// maxPrograms is the largest number of programs that a patch lists for a version.
const maxPrograms = 1 << 14

// program is an executable or a library within a version. It counts up to the start
// of the next one. A wrong entry only makes predictions worse.
type program struct {
	start int64
	base  uint32 // the address at which start is loaded
	arm64 bool
}

// origin returns the position in the version that has the address 0.
func (p program) origin() uint32 { return uint32(p.start) - p.base }

// programs is sorted by start.
type programs []program

// at returns the program at a position, and the number of bytes up to the next one.
func (l programs) at(position int64) (p program, left int64) {
	next := sort.Search(len(l), func(i int) bool { return l[i].start > position })
	if next > 0 {
		p = l[next-1]
	}
	if next == len(l) {
		return p, math.MaxInt64
	}
	return p, l[next].start - position
}

// findPrograms looks for 64-bit little-endian ELF files and for arm64 kernels.
func findPrograms(version []byte) (found programs) {
	arm64 := false
	for _, at := range occurrences(version, "\x7fELF\x02\x01\x01") {
		p, loadable := parseELF(version[at:])
		p.start = int64(at)
		// Of the thousands of modules of a kernel, only the architecture matters.
		if loadable || (p.arm64 && !arm64) {
			found = append(found, p)
			arm64 = p.arm64
		}
	}
	const kernelMagicAt = 0x38
	for _, at := range occurrences(version, "ARM\x64\x40\x00\x00\x00PE") {
		found = append(found, program{start: int64(max(at-kernelMagicAt, 0)), arm64: true})
	}
	slices.SortStableFunc(found, func(a, b program) int { return cmp.Compare(a.start, b.start) })
	return found
}

func occurrences(b []byte, magic string) (found []int) {
	for at := 0; len(found) < maxPrograms/2; at += len(magic) {
		skip := bytes.Index(b[at:], []byte(magic))
		if skip < 0 {
			break
		}
		at += skip
		found = append(found, at)
	}
	return found
}

// parseELF reads the architecture of a file, and the base of its executable segment.
func parseELF(b []byte) (p program, loadable bool) {
	const (
		headerSize, machineAt, segmentCountAt     = 64, 18, 56
		segmentSize, flagsAt, offsetAt, addressAt = 56, 4, 8, 16
		machineARM64, typeLoad, flagExecute       = 183, 1, 1
	)
	if len(b) < headerSize {
		return p, false
	}
	p.arm64 = binary.LittleEndian.Uint16(b[machineAt:]) == machineARM64
	for i := range min(int(b[segmentCountAt]), (len(b)-headerSize)/segmentSize) {
		segment := b[headerSize+i*segmentSize:]
		if word(segment, 0) == typeLoad && word(segment, flagsAt)&flagExecute != 0 {
			p.base = word(segment, addressAt) - word(segment, offsetAt)
			return p, true
		}
	}
	return p, false
}

// codePrograms codes the programs of a version that has length bytes.
func (c *codec) codePrograms(list programs, length int64) (programs, error) {
	count := c.field(programCount, int64(len(list)))
	if count > min(maxPrograms, length) {
		return nil, fmt.Errorf("%w: it lists %d programs", ErrFormat, count)
	}
	coded := make(programs, count)
	copy(coded, list)
	var start int64
	for i := range coded {
		p := &coded[i]
		start += min(c.field(programDistance, p.start-start), length-start)
		p.start = start
		p.base = uint32(c.field(programBase, int64(p.base)))
		p.arm64 = c.field(programARM64, int64(bitOf(p.arm64))) == 1
	}
	return coded, c.err()
}

func word(b []byte, at int) uint32 { return binary.LittleEndian.Uint32(b[at : at+4]) }
