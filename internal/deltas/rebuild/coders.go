package rebuild

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"redflag/internal/deltas/gziptokens"
)

// coder is a way in which a part of a file was compressed.
type coder struct {
	// matches recognises the coder by the first bytes of its output. For a program that is a guess: xz -6e, for
	// example, begins like xz -6.
	matches func(head []byte) bool
	flatten func(dst io.Writer, src io.Reader) error
	// command compresses the flat form; "" for a token form, which restore converts back.
	command string
	restore func(dst io.Writer, src io.Reader) error
	// inArchives says that files within an archive are flattened too. Most of those come from unknown programs,
	// and one wrong guess spoils the whole delta.
	inArchives bool
	// sized says that the program is told the length of its input, as it is when it compresses a file.
	sized bool
	// memory is that of command.
	memory footprint
	// blocks gives the bytes of command with less memory, if that is xz with threads.
	blocks *xzBlocks
	// unpack is the command that flattens the payload of a kernel, whose window is too large for this process.
	unpack string
}

func (c *coder) isKernel() bool { return c.unpack != "" }

// job returns the largest input of a job for a part of this length, and the bytes of memory for that. Both are 0 unless
// the coder works in jobs.
func (c *coder) job(length int64) (input, memory int64) {
	switch {
	case c.blocks != nil:
		input = min(length, c.blocks.size())
		return input, c.blocks.memory.of(input)
	case c.inArchives && c.command != "":
		return length, c.memory.of(length)
	}
	return 0, 0
}

// headLength is how many bytes identify a coder.
const headLength = 40

// Values in the headers of xz and zstd.
const (
	xzCRC32, xzCRC64, xzSHA256                        = 0x01, 0x04, 0x0a
	xzDict1M, xzDict2M, xzDict4M, xzDict8M, xzDict16M = 0x10, 0x12, 0x14, 0x16, 0x18

	zstdChecked, zstdUnchecked = 0x04, 0x00
	zstdWindow2M, zstdWindow8M = 0x58, 0x68
	zstdWindow128M             = 0x88
)

// coders are numbered by their position, so new ones are appended, after levelCoders.
var coders = append([]coder{
	{matches: isGzip, flatten: gziptokens.Encode, restore: gziptokens.Decode, inArchives: true},
	// dpkg-deb. With several threads, however many, xz divides its output into blocks.
	debCoder: {
		matches: xzWith(xzCRC64, xzDict8M, true), flatten: unxz, command: "xz -6 -T2", memory: xzFootprint(331),
		blocks: &xzBlocks{check: xzCRC64, dict: xzDict8M, options: "preset=6", memory: xzFootprint(94)},
	},
	{matches: xzWith(xzCRC64, xzDict8M, false), flatten: unxz, command: "xz -6 -T1", memory: xzFootprint(94)},
	// Modules of Linux.
	{
		matches: xzWith(xzCRC32, xzDict1M, true), flatten: unxz, command: "xz --check=crc32 --lzma2=dict=1MiB -T2", memory: xzFootprint(44), inArchives: true,
		blocks: &xzBlocks{check: xzCRC32, dict: xzDict1M, options: "dict=1MiB", memory: xzFootprint(13)},
	},
	{matches: xzWith(xzCRC32, xzDict1M, false), flatten: unxz, command: "xz --check=crc32 --lzma2=dict=1MiB -T1", memory: xzFootprint(13), inArchives: true},
	// dpkg-deb -Zzstd.
	{matches: zstdWith(zstdChecked, zstdWindow8M), flatten: unzstd, command: "zstd -19 -T1", memory: zstd19Footprint},
	{matches: zstdWith(zstdChecked, zstdWindow2M), flatten: unzstd, command: "zstd -3 -T1", memory: zstd3Footprint},
	// rpmbuild.
	rpmCoder: {matches: zstdWith(zstdUnchecked, zstdWindow8M), flatten: unzstd, command: "zstd -19 --single-thread --no-check", memory: zstd19Footprint},
	{matches: zstdWith(zstdUnchecked, zstdWindow2M), flatten: unzstd, command: "zstd -3 --single-thread --no-check", memory: zstd3Footprint},

	firstNewer: {matches: isZip, flatten: gziptokens.EncodeZip, restore: gziptokens.DecodeZip, inArchives: true},
	// Modules and firmware of Ubuntu.
	{matches: isSizedZstd, flatten: unzstd, command: "zstd -19 -T1", memory: zstdSizedFootprint, inArchives: true, sized: true},
	// rpmbuild with threads, which only the header of the package tells from rpmCoder.
	rpmThreadsCoder: {matches: func([]byte) bool { return false }, flatten: unzstd, command: "zstd -19 -T1 --no-check", memory: zstd19Footprint},
	// rpmbuild with xz.
	{matches: xzWith(xzSHA256, xzDict2M, false), flatten: unxz, command: "xz -2 -T1 --check=sha256", memory: xzFootprint(17)},
	{
		matches: xzWith(xzSHA256, xzDict4M, true), flatten: unxz, command: "xz -3 -T2 --check=sha256", memory: xzFootprint(135),
		blocks: &xzBlocks{check: xzSHA256, dict: xzDict4M, options: "preset=3", memory: xzFootprint(32)},
	},
	{matches: xzWith(xzSHA256, xzDict8M, false), flatten: unxz, command: "xz -5 -T1 --check=sha256", memory: xzFootprint(94)},
	{matches: xzWith(xzSHA256, xzDict16M, false), flatten: unxz, command: "xz -7 -T1 --check=sha256", memory: xzFootprint(186)},

	// The kernel of Debian 12.
	xzKernelCoder: {
		matches: isKernelXz, unpack: "xz -d -T1 --memlimit=40MiB", inArchives: true,
		command: "xz -T1 --check=crc32 --x86 --lzma2=dict=32MiB", memory: xzFootprint(370),
	},
	// The kernel of Debian 13.
	zstdKernelCoder: {
		matches: zstdWith(zstdChecked, zstdWindow128M), unpack: "zstd -d --memory=128MiB", inArchives: true,
		command: "zstd -22 --ultra -T1", memory: zstd22Footprint,
	},
}, levelCoders()...)

// kernelCoders came with VersionCompact.
var kernelCoders = []int{xzKernelCoder, zstdKernelCoder}

const (
	// debCoder takes the most memory among the coders of archives.
	debCoder                       = 1
	xzKernelCoder, zstdKernelCoder = 16, 17
	rpmCoder, rpmThreadsCoder      = 7, 11
	// firstNewer is the first coder that only deltas with magicNewer have.
	firstNewer = 9
	// mostSized bounds the input of a sized coder in bytes, which is held in memory.
	mostSized = 64 << 20
)

func isGzip(head []byte) bool { return bytes.HasPrefix(head, []byte("\x1f\x8b\x08")) }

// isSizedZstd recognises what zstd makes of a file: a frame with a checksum and the length of its content.
func isSizedZstd(head []byte) bool {
	var h zstd.Header
	return h.Decode(head) == nil && h.HasFCS && h.HasCheckSum && h.DictionaryID == 0 && h.FrameContentSize <= mostSized
}

// isZip recognises zip files, such as jars, and the modules of a Java runtime, which have four bytes before one.
func isZip(head []byte) bool {
	return bytes.HasPrefix(bytes.TrimPrefix(head, []byte("JM\x01\x00")), []byte("PK\x03\x04"))
}

// xzWith recognises xz with a check and a dictionary, and only the filter LZMA2. The header of a block has the
// sizes of the block if xz ran with threads.
func xzWith(check, dict byte, threads bool) func([]byte) bool {
	const blockFlags = 13
	return func(head []byte) bool {
		if len(head) < headLength || !bytes.HasPrefix(head, append([]byte(xzMagic), 0, check)) {
			return false
		}
		flags, rest := byte(0), head[blockFlags+1:]
		if threads {
			flags = xzWithSizes
			for range 2 {
				_, n := binary.Uvarint(rest)
				rest = rest[max(n, 0):]
			}
		}
		return head[blockFlags] == flags && bytes.HasPrefix(rest, []byte{xzLZMA2, 1, dict})
	}
}

func zstdWith(flags, window byte) func([]byte) bool {
	return func(head []byte) bool { return bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd, flags, window}) }
}

// unxz unpacks the xz of the coders before levelCoders.
var unxz = unxzWithin(16 << 20)

// unxzWithin returns a function that unpacks xz with a dictionary of up to this many bytes.
func unxzWithin(dict int) func(io.Writer, io.Reader) error {
	return func(dst io.Writer, src io.Reader) error {
		r, err := xz.ReaderConfig{DictCap: dict, SingleStream: true}.NewReader(src)
		if err == nil {
			_, err = io.Copy(dst, r)
		}
		return err
	}
}

func unzstd(dst io.Writer, src io.Reader) error {
	r, err := zstd.NewReader(src, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20))
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(dst, r)
	return err
}

// program returns the name of the coder's program, or "".
func (c *coder) program() string {
	name, _, _ := strings.Cut(c.command, " ")
	return name
}
