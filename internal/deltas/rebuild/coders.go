package rebuild

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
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
}

// headLength is how many bytes identify a coder.
const headLength = 40

// Values in the headers of xz and zstd.
const (
	xzCRC32, xzCRC64, xzSHA256                        = 0x01, 0x04, 0x0a
	xzDict1M, xzDict2M, xzDict4M, xzDict8M, xzDict16M = 0x10, 0x12, 0x14, 0x16, 0x18

	zstdChecked, zstdUnchecked = 0x04, 0x00
	zstdWindow2M, zstdWindow8M = 0x58, 0x68
)

// coders are numbered by their position, so new ones are appended.
var coders = []coder{
	{matches: isGzip, flatten: gziptokens.Encode, restore: gziptokens.Decode, inArchives: true},
	// dpkg-deb. With several threads, however many, xz divides its output into blocks.
	{matches: xzWith(xzCRC64, xzDict8M, true), flatten: unxz, command: "xz -6 -T2"},
	{matches: xzWith(xzCRC64, xzDict8M, false), flatten: unxz, command: "xz -6 -T1"},
	// Modules of Linux.
	{matches: xzWith(xzCRC32, xzDict1M, true), flatten: unxz, command: "xz --check=crc32 --lzma2=dict=1MiB -T2", inArchives: true},
	{matches: xzWith(xzCRC32, xzDict1M, false), flatten: unxz, command: "xz --check=crc32 --lzma2=dict=1MiB -T1", inArchives: true},
	// dpkg-deb -Zzstd.
	{matches: zstdWith(zstdChecked, zstdWindow8M), flatten: unzstd, command: "zstd -19 -T1"},
	{matches: zstdWith(zstdChecked, zstdWindow2M), flatten: unzstd, command: "zstd -3 -T1"},
	// rpmbuild.
	rpmCoder: {matches: zstdWith(zstdUnchecked, zstdWindow8M), flatten: unzstd, command: "zstd -19 --single-thread --no-check"},
	{matches: zstdWith(zstdUnchecked, zstdWindow2M), flatten: unzstd, command: "zstd -3 --single-thread --no-check"},

	firstNewer: {matches: isZip, flatten: gziptokens.EncodeZip, restore: gziptokens.DecodeZip, inArchives: true},
	// Modules and firmware of Ubuntu.
	{matches: isSizedZstd, flatten: unzstd, command: "zstd -19 -T1", inArchives: true, sized: true},
	// rpmbuild with threads, which only the header of the package tells from rpmCoder.
	rpmThreadsCoder: {matches: func([]byte) bool { return false }, flatten: unzstd, command: "zstd -19 -T1 --no-check"},
	// rpmbuild with xz.
	{matches: xzWith(xzSHA256, xzDict2M, false), flatten: unxz, command: "xz -2 -T1 --check=sha256"},
	{matches: xzWith(xzSHA256, xzDict4M, true), flatten: unxz, command: "xz -3 -T2 --check=sha256"},
	{matches: xzWith(xzSHA256, xzDict8M, false), flatten: unxz, command: "xz -5 -T1 --check=sha256"},
	{matches: xzWith(xzSHA256, xzDict16M, false), flatten: unxz, command: "xz -7 -T1 --check=sha256"},
}

const (
	rpmCoder, rpmThreadsCoder = 7, 11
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
	const blockFlags, withSizes = 13, 0xc0
	return func(head []byte) bool {
		if len(head) < headLength || !bytes.HasPrefix(head, []byte{0xfd, '7', 'z', 'X', 'Z', 0, 0, check}) {
			return false
		}
		flags, rest := byte(0), head[blockFlags+1:]
		if threads {
			flags = withSizes
			for range 2 {
				_, n := binary.Uvarint(rest)
				rest = rest[max(n, 0):]
			}
		}
		return head[blockFlags] == flags && bytes.HasPrefix(rest, []byte{0x21, 1, dict})
	}
}

func zstdWith(flags, window byte) func([]byte) bool {
	return func(head []byte) bool { return bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd, flags, window}) }
}

func unxz(dst io.Writer, src io.Reader) error {
	r, err := xz.ReaderConfig{DictCap: 16 << 20, SingleStream: true}.NewReader(src)
	if err == nil {
		_, err = io.Copy(dst, r)
	}
	return err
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

// run compresses what fill writes with the coder's program.
func (c *coder) run(ctx context.Context, dst io.Writer, fill func(io.Writer) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	argv := strings.Fields(c.command)
	if c.sized {
		var input bytes.Buffer
		if err := fill(&bounded{ctx: ctx, w: &input, left: mostSized}); err != nil {
			return err
		}
		argv = append(argv, "--stream-size="+strconv.Itoa(input.Len()))
		fill = func(w io.Writer) error { _, err := input.WriteTo(w); return err }
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout = []string{}, dst // XZ_OPT and the like would change the output
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := start(cmd); err != nil {
		return fmt.Errorf("%w: %w", ErrProgram, err)
	}
	input := &bounded{ctx: ctx, w: in, left: 1 << 62}
	if err := fill(input); err != nil && input.err == nil {
		cancel()
		_ = cmd.Wait()
		return err
	}
	if err := errors.Join(input.err, in.Close(), cmd.Wait()); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrProgram, argv[0], err)
	}
	return nil
}
