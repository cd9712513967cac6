package boot

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/ulikunitz/xz"
)

// archive returns a plain cpio archive with a file of random bytes.
func archive(size int) string {
	member := func(name, data string) string {
		head := fmt.Sprintf("070701%048x%08x%032x%08x%08x%s\x00", 0, len(data), 0, len(name)+1, 0, name)
		return head + "\x00\x00\x00"[:-len(head)&3] + data + "\x00\x00\x00"[:-len(data)&3]
	}
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return member("init", string(data)) + member("TRAILER!!!", "") + strings.Repeat("\x00", 512)
}

// initramfses returns one for each compressor, after a plain archive as for microcode.
func initramfses(tb testing.TB, size int) (all []string) {
	tb.Helper()
	for _, compressor := range []func(io.Writer) (io.WriteCloser, error){
		func(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil },
		func(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) },
		func(w io.Writer) (io.WriteCloser, error) { return xz.NewWriter(w) },
	} {
		file := bytes.NewBufferString(archive(size / 4))
		w, err := compressor(file)
		require.NoError(tb, err)
		_, err = io.WriteString(w, archive(size))
		require.NoError(tb, err)
		require.NoError(tb, w.Close())
		all = append(all, file.String())
	}
	return all
}

func TestInitramfsThatIsCutShort(t *testing.T) {
	m := newMachine(t)
	damage := func(initramfs string, working int) string {
		m.write("boot/initrd.img-"+newer, initramfs)
		return m.Installed(newer).Damage(Sizes{Image: 1, Initramfs: int64(working)})
	}
	for i, whole := range initramfses(t, 200_001) {
		require.Empty(t, damage(whole, 10*len(whole)), "it has only the drivers of this machine")
		require.Empty(t, damage(whole+"\x00\x00", len(whole)), i)
		require.Empty(t, damage(whole+archive(10), len(whole)), i)
		for _, size := range []int{50, 4096, len(archive(50_000)), len(whole) / 2, len(whole) - 4096, len(whole) - 1} {
			require.Contains(t, damage(whole[:size], len(whole)), "cut short", "%d: %d bytes", i, size)
		}
	}
	require.Empty(t, damage(archive(100_000), 120_000), "it is not compressed")
	require.Empty(t, damage(strings.Repeat("?", 100_000), 120_000))
	require.Contains(t, damage(strings.Repeat("?", 50_000), 120_000), "cut short")
}

func TestDamageOfAKernel(t *testing.T) {
	const release = "6.12.0-55.el10.x86_64"
	const image, initramfs = "boot/vmlinuz-" + release, "boot/initramfs-" + release + ".img"
	usual := Sizes{Image: 1, Initramfs: 1}
	for name, c := range map[string]struct {
		files   map[string]string
		working Sizes
		want    string
	}{
		"whole":           {map[string]string{image: "k", initramfs: "i"}, usual, ""},
		"as SUSE has it":  {map[string]string{image: "k", "boot/initrd-" + release: "i"}, usual, ""},
		"no initramfs":    {map[string]string{image: "k"}, usual, "its initramfs is missing"},
		"empty initramfs": {map[string]string{image: "k", initramfs: ""}, usual, "its initramfs is empty"},
		"no image":        {map[string]string{initramfs: "i"}, usual, "its image is missing"},
		"empty image":     {map[string]string{image: "", initramfs: "i"}, usual, "its image is cut short"},
		"half an image":   {map[string]string{image: "k", initramfs: "i", "lib/modules/" + release + "/vmlinuz": archive(9000)}, usual, "its image is cut short"},
		"unified":         {map[string]string{image: "k", "boot/efi/EFI/Linux/9f1c-" + release + ".efi": "u"}, usual, ""},
		"needs none":      {map[string]string{image: "k"}, Sizes{Image: 1}, ""},
		"container":       {map[string]string{image: ""}, Sizes{}, ""},
	} {
		m := newMachine(t)
		for file, text := range c.files {
			m.write(file, text)
		}
		require.Equal(t, c.want, m.Installed(release).Damage(c.working), name)
	}
}

func FuzzInitramfs(f *testing.F) {
	for _, seed := range initramfses(f, 40) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file string) {
		require.Equal(t, endingOf(strings.NewReader(file)), endingOf(strings.NewReader(archive(4)+file)))
	})
}
