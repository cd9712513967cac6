package rebuild

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"os"
	"slices"
	"strings"
)

// xzBlocks writes what xz writes with several threads. That xz divides its input into blocks, compresses each by itself,
// and holds all of them in memory. Here one xz with one thread compresses each block, and this file adds the format
// around them (xz-file-format.txt of XZ Utils), with the choices that liblzma makes.
type xzBlocks struct {
	check, dict byte
	// options are those of the filter LZMA2.
	options string
	// memory is that of the program for one block.
	memory footprint
}

const (
	xzMagic = "\xfd7zXZ\x00"
	// xzWithSizes are the flags of a block that has one filter, and both of its sizes in its header.
	xzWithSizes = 0xc0
	xzLZMA2     = 0x21
	// storedChunk is the most bytes in a chunk of LZMA2 without compression. Its header has three more.
	storedChunk = 64 << 10
)

// xzBlockSize returns how many bytes of input each block but the last has.
func xzBlockSize(dict byte) int64 { return max(int64(3)<<(dict/2+12), 1<<20) }

// storedLength returns the length of LZMA2 that has this many bytes without compression.
func storedLength(plain int64) int64 { return plain + (plain+storedChunk-1)/storedChunk*3 + 1 }

func (x *xzBlocks) size() int64 { return xzBlockSize(x.dict) }

// room returns the bytes that liblzma sets aside for the output of a block.
func (x *xzBlocks) room() int64 {
	const headerAndCheck = 92
	return headerAndCheck + roundUp(storedLength(x.size()))
}

// command returns the program for one block. Versions 5.4.2 to 5.4.5 of xz refuse the raw format without --stdout.
func (x *xzBlocks) command() string { return "xz -T1 --stdout --format=raw --lzma2=" + x.options }

// checkProgram returns ErrProgram if this machine's xz refuses the command.
func (x *xzBlocks) checkProgram(ctx context.Context) error {
	return runProgram(ctx, strings.Fields(x.command()), io.Discard, copyOf(strings.NewReader("")))
}

// roundUp returns the next multiple of four, to which xz pads everything.
func roundUp(n int64) int64 { return (n + 3) &^ 3 }

func padding(length int64) []byte { return make([]byte, roundUp(length)-length) }

func withCRC(b []byte) []byte { return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b)) }

// blockHeader returns the header of a block, filled with zeros to a length if it is shorter.
func blockHeader(packed, plain int64, dict byte, length int) []byte {
	b := append(appendNumbers([]byte{0, xzWithSizes}, packed, plain), xzLZMA2, 1, dict)
	b = append(b, make([]byte, max(length-crc32.Size, int(roundUp(int64(len(b)))))-len(b))...)
	b[0] = byte(len(b) / 4)
	return withCRC(b)
}

// checkOf returns the check that ends the block of src.
func (x *xzBlocks) checkOf(src io.Reader) ([]byte, error) {
	if x.check == xzSHA256 {
		sum := sha256.New()
		_, err := io.Copy(sum, src)
		return sum.Sum(nil), err
	}
	var sum hash.Hash = crc32.NewIEEE()
	if x.check == xzCRC64 {
		sum = crc64.New(crc64.MakeTable(crc64.ECMA))
	}
	_, err := io.Copy(sum, src)
	check := sum.Sum(nil)
	slices.Reverse(check) // xz has the lowest byte first
	return check, err
}

// compressBlock writes the block of an input. See task.run.
func (x *xzBlocks) compressBlock(ctx context.Context, dst *os.File, in *input, moved *progress) error {
	src := in.content()
	check, err := x.checkOf(whole(src))
	if err != nil {
		return err
	}
	start := len(blockHeader(x.room(), x.size(), x.dict, 0)) // liblzma fixes the length before it knows the sizes
	out := &bounded{ctx: ctx, w: moved.of(io.NewOffsetWriter(dst, int64(start))), left: unlimited}
	if err := runOnFile(ctx, strings.Fields(x.command()), out, in.file); err != nil {
		return out.causeOf(err)
	}
	packed := unlimited - out.left
	header := blockHeader(packed, src.Size(), x.dict, start)
	if int64(start)+roundUp(packed)+int64(len(check)) > x.room() {
		packed = storedLength(src.Size())
		header = blockHeader(packed, src.Size(), 0, 0)
		if err := store(io.NewOffsetWriter(dst, int64(len(header))), src); err != nil {
			return err
		}
	}
	if _, err := dst.WriteAt(header, 0); err != nil {
		return err
	}
	end := int64(len(header)) + packed
	if err := dst.Truncate(end); err != nil {
		return err
	}
	_, err = dst.WriteAt(append(padding(packed), check...), end)
	return err
}

// store writes src as LZMA2 without compression, as liblzma does with a block that has outgrown its room.
func store(dst io.Writer, src *io.SectionReader) error {
	const firstChunk, nextChunk, end = 1, 2, 0
	kind := byte(firstChunk)
	for at := int64(0); at < src.Size(); at += storedChunk {
		length := min(storedChunk, src.Size()-at)
		if _, err := dst.Write(binary.BigEndian.AppendUint16([]byte{kind}, uint16(length-1))); err != nil {
			return err
		}
		if _, err := io.CopyN(dst, io.NewSectionReader(src, at, length), length); err != nil {
			return err
		}
		kind = nextChunk
	}
	_, err := dst.Write([]byte{end})
	return err
}

// xzIndex is the list of blocks at the end of an xz file.
type xzIndex struct {
	count   int64
	records []byte
}

// add appends a block of compressBlock.
func (i *xzIndex) add(block *io.SectionReader) {
	const sizesAt = 2
	head := headOf(block, headLength)
	sizes := &recipeReader{src: bytes.NewReader(head[min(sizesAt, len(head)):])}
	packed := sizes.number(unlimited)
	plain := sizes.number(unlimited)
	i.records = appendNumbers(i.records, block.Size()-int64(len(padding(packed))), plain)
	i.count++
}

// header returns the beginning of the file.
func (x *xzBlocks) header() []byte { return append([]byte(xzMagic), withCRC([]byte{0, x.check})...) }

// trailer returns the index, and the end of the file.
func (x *xzBlocks) trailer(i *xzIndex) []byte {
	index := append(appendNumbers([]byte{0}, i.count), i.records...)
	index = withCRC(append(index, padding(int64(len(index)))...))
	footer := append(binary.LittleEndian.AppendUint32(nil, uint32(len(index)/4-1)), 0, x.check)
	index = binary.LittleEndian.AppendUint32(index, crc32.ChecksumIEEE(footer))
	return slices.Concat(index, footer, []byte("YZ"))
}
