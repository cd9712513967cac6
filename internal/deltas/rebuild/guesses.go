package rebuild

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/ulikunitz/xz/lzma"
)

const (
	// enoughChecks is how many parts of a file are checked for each coder. A kernel has thousands of modules.
	enoughChecks = 4
	// The sample of a Probe is a part of up to mostWholeSample bytes, or for zstd a beginning of up to mostSample and a
	// sampleShare of the file. It is worth more with zstd, of which each version writes its own bytes.
	mostWholeSample = 8 << 10
	mostSample      = 64 << 10
	sampleShare     = 25
	// mostSizedCheck is the largest part of a sized coder that is checked, in bytes. Its beginning cannot be checked alone.
	mostSizedCheck = 1 << 20
)

// guesses decides which parts of a result are flattened. A header only suggests the coder of a part, and a machine
// that follows a wrong guess pays for the delta and then for the whole file.
type guesses struct {
	Options
	size int64 // of the result
	// unpacked says that the base has the files of an archive, with which the tokens of that archive have nothing in common.
	unpacked bool
	// plain says that the result is a package that compresses only single files, so that a delta gains nothing without them.
	plain bool

	byCoder map[int]*guess
	// closed is the bytes of the result that stay compressed, apart from files within archives.
	closed int64
	// doubted says that this machine's program writes other bytes than a part has, and a Probe leaves the last word to others.
	doubted bool

	// hasKernel says that the result has a kernel that a coder knows. kernelProbe is for that kernel, if it was accepted.
	hasKernel   bool
	kernelProbe Probe
}

// guess is what is known about one coder.
type guess struct {
	checks int // that it has passed
	wrong  bool
	sample []byte // the beginning of a part that this machine could not reproduce, for others to try
	// failed says that this machine could not reproduce a part, and has left it to others without a sample.
	failed bool
}

// accept reports whether the part src is flattened with a coder. Without guesses, as in a base, all parts are.
func (g *guesses) accept(ctx context.Context, coder int, src *io.SectionReader, inArchive bool) bool {
	c := &coders[coder]
	switch {
	case g == nil:
		return true
	case c.command == "":
		return inArchive || !g.unpacked
	case g.NoPrograms:
		return false
	case g.byCoder[coder] == nil:
		g.byCoder[coder] = &guess{}
	}
	known := g.byCoder[coder]
	if known.wrong || known.sample != nil || known.checks == enoughChecks {
		return !known.wrong
	}
	if c.sized && src.Size() > mostSizedCheck {
		return known.checks > 0
	}
	err := <-background(func() error { return c.reproduces(ctx, src) })
	if err == nil {
		known.checks++
		return true
	}
	missing := errors.Is(err, ErrProgram)
	switch short := src.Size() <= mostWholeSample; { // dpkg-deb compresses the control files first, and in the same way
	case c.sized && !g.plain: // a sample that fails would cost the whole package its delta
		missing = false
	case c.sized && src.Size() > mostSample: // a later part may do as a sample
		return false
	case c.sized, c.program() == "xz" && missing && short, c.program() == "zstd" && !missing && short && g.Version >= VersionProbes:
		known.sample = headOf(src, int(src.Size()))
	case c.program() == "zstd" && g.Version >= VersionProbes:
		known.sample = firstBlock(ctx, headOf(src, int(min(g.size/sampleShare, mostSample))))
	}
	if !missing && known.sample != nil {
		if <-background(func() error { return c.reproduces(ctx, section(known.sample)) }) == nil {
			known.sample = nil // it would not tell the programs apart
		}
		g.doubted = g.doubted || known.sample != nil
	}
	known.wrong = !missing && known.sample == nil
	if known.wrong && g.Trials && g.Version >= VersionProbes && c.isZstdStream() {
		known.wrong = false
		known.failed = true
		g.doubted = true
	}
	return !known.wrong
}

// zstdBlock is the input of which zstd makes its first block, or at high levels several. It does not look beyond it.
const zstdBlock = 128 << 10

// firstBlock returns the beginning of head that has the first zstdBlock of a zstd file, or nil if head is too short.
func firstBlock(ctx context.Context, head []byte) []byte {
	const frameHeader, blockHeader, typeRepeat = 6, 3, 1
	for at, tries := frameHeader, 0; at+blockHeader <= len(head) && tries < 256; tries++ {
		header := int(head[at]) | int(head[at+1])<<8 | int(head[at+2])<<16
		size := header >> 3
		if header>>1&3 == typeRepeat {
			size = 1
		}
		if at += blockHeader + size; at > len(head) {
			break
		}
		if errors.Is(unzstd(&bounded{ctx: ctx, w: io.Discard, left: zstdBlock - 1}, bytes.NewReader(head[:at])), errTooLong) {
			return head[:at]
		}
	}
	return nil
}

// enterPlain notes that the result has an archive without compression.
func (g *guesses) enterPlain() {
	if g != nil {
		g.plain = true
	}
}

// leave counts a member of the result that is not flattened.
func (g *guesses) leave(src *io.SectionReader) {
	compressed := []string{"\x1f\x8b", "\xfd7zXZ", "\x28\xb5\x2f\xfd", "BZh", "\x5d\x00\x00", "\x04\x22\x4d\x18"} // gzip, xz, zstd, bzip2, lzma, lz4
	head := headOf(src, headLength)
	if g != nil && slices.ContainsFunc(compressed, func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }) {
		g.closed += src.Size()
	}
}

// probes returns what a machine checks before it fetches the delta.
func (g *guesses) probes(ctx context.Context) (probes []Probe) {
	for _, coder := range slices.Sorted(maps.Keys(g.byCoder)) {
		p := Probe{Coder: coder, Sample: g.byCoder[coder].sample}
		failed := g.byCoder[coder].failed
		switch {
		case p.Sample != nil:
		case failed:
			p.Wrong, _ = fingerprint(ctx, &coders[coder]) // without it, the machine finds out later
		case g.byCoder[coder].checks > 0:
			p.Sum, _ = fingerprint(ctx, &coders[coder]) // likewise
		}
		if p.Sample != nil || p.Sum != "" || failed {
			probes = append(probes, p)
		}
	}
	return probes
}

// How many bytes of a part are compressed again, and how many at the end of the output may differ because the input
// ends early: a chunk of LZMA2 with what its encoder looks ahead, or a block of zstd.
const (
	xzPrefix, xzLast     = 136 << 10, 72 << 10
	zstdPrefix, zstdLast = 256 << 10, 130 << 10
	// zstdEnd is the length of a last block with one byte, and a checksum.
	zstdEnd = 8
)

// reproduces returns errDiffers unless the coder's program writes the beginning of src, or all of a short one. Other
// options show in the first kilobytes, so this takes less than a second for a part of any size.
func (c *coder) reproduces(ctx context.Context, src *io.SectionReader) error {
	if c.isKernel() {
		return c.reproducesKernel(ctx, headOf(src, kernelSample))
	}
	checked, last, body, unpack := zstdPrefix, zstdLast, func(b []byte) []byte { return b }, unzstd
	if c.program() == "xz" {
		checked, last, body, unpack = xzPrefix, xzLast, xzBody, unlzma2
	}
	if c.sized {
		checked = mostSizedCheck
	}
	var plain, again bytes.Buffer
	want := headOf(src, checked)
	ended := unpack(&bounded{ctx: ctx, w: &plain, left: mostFlat(int64(len(want))) + zstdBlock}, bytes.NewReader(body(want))) == nil
	switch short := int64(len(want)) == src.Size(); {
	case ended && short:
	case short && c.program() == "zstd" && !c.sized && plain.Len() >= zstdBlock: // of firstBlock
		plain.Truncate(zstdBlock)
		plain.WriteByte(0) // so that the block is not the last one
		last = zstdEnd
	case short, c.program() == "xz" && !usualBlocks(want, src.Size()):
		return errDiffers
	default:
		ended = false
	}
	if err := c.run(ctx, &again, copyOf(&plain)); err != nil {
		return err
	}
	if got := body(again.Bytes()); ended && !bytes.Equal(want, again.Bytes()) || !bytes.HasPrefix(body(want), got[:max(0, len(got)-last)]) {
		return errDiffers
	}
	return nil
}

// unlzma2 unpacks one block of xz. Unlike unxz it reads no header, with which a sample could demand any memory.
func unlzma2(dst io.Writer, src io.Reader) error {
	r, err := lzma.Reader2Config{DictCap: 8 << 20}.NewReader2(src)
	if err == nil {
		_, err = io.Copy(dst, r)
	}
	return err
}

// xzHeader is the length of the header of an xz file. That of its first block follows.
const xzHeader = 12

// xzBody returns an xz file without the header of its first block, which may have the size of that block.
func xzBody(file []byte) []byte {
	if len(file) <= xzHeader {
		return nil
	}
	return file[min(len(file), xzHeader+4*(int(file[xzHeader])+1)):]
}

// usualBlocks reports whether an xz file of this size is divided as the coders divide it, as far as its head tells:
// with threads, each block but the last has three times the dictionary.
func usualBlocks(head []byte, size int64) bool {
	const around = 128 // the most bytes of a file with one block that are not its data
	if len(head) < headLength || head[xzHeader+1] == 0 {
		return true
	}
	in := bytes.NewReader(head[xzHeader+2:])
	packed, _ := binary.ReadUvarint(in) // a damaged header fails when the part is flattened
	plain, _ := binary.ReadUvarint(in)
	var filter [3]byte // its kind, the length of its options, and the dictionary
	_, _ = in.Read(filter[:])
	block := uint64(xzBlockSize(filter[2]))
	return plain == block || plain < block && packed+around >= uint64(size)
}
