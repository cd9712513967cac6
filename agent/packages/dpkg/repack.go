package dpkg

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record of configuration files
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"redflag/internal/base/durable"
)

// placeholder stands in a rebuilt package for a configuration file that an
// administrator has changed or deleted. What the package once brought is not known any more. The
// changed content in its place would make the next upgrade take it for the package's
// own, and overwrite it.
const placeholder = "# The original of this file is not known: the package was rebuilt from an installed one.\n"

// Repack builds a .deb file of an installed package from its files on this system. Of
// a package that was removed it holds the configuration files and the script that
// removes it, which is all that is left.
func (d Database) Repack(ctx context.Context, p Package, to string) error {
	if !p.Status.Complete() && p.Status != ConfigFiles {
		return fmt.Errorf("%s is %s: there is nothing to rebuild it from", p.Name, p.Status)
	}
	conffiles, err := d.Conffiles(ctx, p)
	if err != nil {
		return err
	}
	control, err := d.controlPart(ctx, p, conffiles)
	if err != nil {
		return fmt.Errorf("rebuild control data of %s: %w", p.Name, err)
	}
	data := to + ".data"
	defer os.Remove(data) //nolint:errcheck // the directory is cleared by the next install
	err = durable.WriteSynced(data, 0o600, func(w io.Writer) error { return d.dataPart(ctx, p, conffiles, w) })
	if err != nil {
		return fmt.Errorf("rebuild files of %s: %w", p.Name, err)
	}
	return durable.WriteSynced(to, 0o600, func(w io.Writer) error { return writeDeb(w, control, data) })
}

// InstalledSize returns the bytes that a package says that it takes, or 0.
func (d Database) InstalledSize(ctx context.Context, p Package) int64 {
	text, _ := d.query(ctx, "--show", "--showformat=${Installed-Size}", "--", p.Qualified())
	kib, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	return kib << 10
}

// writeDeb writes the archive that holds the parts of a package, see deb(5).
func writeDeb(w io.Writer, control []byte, dataPath string) error {
	data, err := os.Open(dataPath)
	if err != nil {
		return err
	}
	defer data.Close()
	info, err := data.Stat()
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, "!<arch>\n"); err != nil {
		return err
	}
	for _, part := range []struct {
		name string
		size int64
		r    io.Reader
	}{
		{"debian-binary", 4, strings.NewReader("2.0\n")},
		{"control.tar.gz", int64(len(control)), bytes.NewReader(control)},
		{"data.tar.gz", info.Size(), data},
	} {
		if _, err := fmt.Fprintf(w, "%-16s%-12d%-6d%-6d%-8s%-10d`\n", part.name, 0, 0, 0, "100644", part.size); err != nil {
			return err
		}
		if _, err := io.Copy(w, part.r); err != nil {
			return err
		}
		if part.size%2 == 1 {
			if _, err := io.WriteString(w, "\n"); err != nil {
				return err
			}
		}
	}
	return nil
}

// ownFields are those of a database entry that a package does not bring.
var ownFields = []string{"Status:", "Conffiles:", "Config-Version:", "Triggers-Pending:", "Triggers-Awaited:"}

// controlPart packs the fields, scripts and lists of a package.
func (d Database) controlPart(ctx context.Context, p Package, conffiles []Conffile) ([]byte, error) {
	entry, err := d.query(ctx, "--status", "--", p.Qualified())
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"control": []byte(controlFields(entry, p))}
	var list strings.Builder
	for _, c := range conffiles {
		if !c.Obsolete {
			list.WriteString(c.Path + "\n")
		}
	}
	if list.Len() > 0 {
		files["conffiles"] = []byte(list.String())
	}
	names, err := d.query(ctx, "--control-list", "--", p.Qualified())
	if err != nil {
		return nil, err
	}
	for name := range strings.Lines(names) {
		name = strings.TrimSpace(name)
		if _, made := files[name]; made || name == "md5sums" { // dpkg computes those
			continue
		}
		path, err := d.query(ctx, "--control-path", p.Qualified(), name)
		if err != nil {
			return nil, err
		}
		if files[name], err = durable.ReadFile(strings.TrimSpace(path), maxFile); err != nil {
			return nil, err
		}
	}
	var b bytes.Buffer
	packed := gzip.NewWriter(&b)
	out := tar.NewWriter(packed)
	for name, content := range files {
		if err := out.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "./" + name, Mode: 0o755, Size: int64(len(content))}); err != nil {
			return nil, err
		}
		if _, err := out.Write(content); err != nil {
			return nil, err
		}
	}
	err = errors.Join(out.Close(), packed.Close())
	return b.Bytes(), err
}

// controlFields returns the fields of a database entry that belong to the package.
func controlFields(entry string, p Package) string {
	var out strings.Builder
	skip, version := false, false
	for line := range strings.Lines(entry) {
		if !strings.HasPrefix(line, " ") {
			skip = false
			for _, own := range ownFields {
				skip = skip || strings.HasPrefix(line, own)
			}
			if p.Status == ConfigFiles { // it is unpacked to be removed, so it needs nothing
				skip = skip || strings.HasPrefix(line, "Depends:") || strings.HasPrefix(line, "Pre-Depends:")
			}
			version = version || strings.HasPrefix(line, "Version:")
		}
		if !skip && strings.TrimSpace(line) != "" {
			out.WriteString(line)
		}
	}
	if !version {
		out.WriteString("Version: " + p.Version + "\n")
	}
	return out.String()
}

// dataPart packs the files of a package.
func (d Database) dataPart(ctx context.Context, p Package, conffiles []Conffile, w io.Writer) error {
	text, err := d.query(ctx, "--listfiles", p.Qualified())
	if err != nil {
		return err
	}
	diverted, err := d.diversions(p.Name)
	if err != nil {
		return err
	}
	packed, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	pack := &packer{out: tar.NewWriter(packed), links: map[inode]string{}}
	records := map[string]Conffile{}
	for _, c := range conffiles {
		records[c.Path] = c
	}
	var paths []string
	for path := range strings.Lines(text) {
		// Other lines speak of diversions.
		if path = strings.TrimSuffix(path, "\n"); strings.HasPrefix(path, "/") && path != "/." {
			paths = append(paths, path)
		}
	}
	parents := map[string]bool{}
	for _, path := range paths {
		parents[filepath.Dir(path)] = true
	}
	for _, path := range paths {
		source := path
		if to, ok := diverted[path]; ok {
			source = to
		}
		// What the package has below it, or at the root, is a directory of the package also
		// where this system has a link in its place, as for /bin.
		folder := parents[path] || filepath.Dir(path) == "/"
		source = filepath.Join(d.Root(), source)
		if record, ok := records[path]; ok {
			err = pack.conffile(record, source)
		} else {
			err = pack.add(path, source, folder)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(pack.out.Close(), packed.Close())
}

type inode struct{ device, number uint64 }

// packer writes files of the system into the archive of a package.
type packer struct {
	out   *tar.Writer
	links map[inode]string // the first name of files with several
}

func (k *packer) add(name, source string, folder bool) error {
	info, err := os.Lstat(source)
	if err == nil && folder && info.Mode()&fs.ModeSymlink != 0 {
		info, err = os.Stat(source)
	}
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Mode()&fs.ModeSocket != 0) {
		return nil // an administrator removed it, or excludes documentation
	}
	if err != nil {
		return err
	}
	target := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(source); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	h.Name, h.Format = "."+name, tar.FormatGNU // the one that every dpkg reads
	if info.IsDir() {
		h.Name += "/"
	}
	if !info.Mode().IsRegular() {
		return k.out.WriteHeader(h)
	}
	if id, several := inodeOf(info); several {
		if first, ok := k.links[id]; ok {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
			return k.out.WriteHeader(h)
		}
		k.links[id] = h.Name
	}
	return k.content(source, h)
}

// conffile packs the default of a configuration file, or the placeholder. It leaves an obsolete one out, because dpkg
// would overwrite that like an ordinary file.
func (k *packer) conffile(c Conffile, source string) error {
	if c.Obsolete {
		return nil
	}
	h := &tar.Header{Typeflag: tar.TypeReg, Mode: 0o644}
	var content []byte
	if info, err := os.Stat(source); err == nil && info.Mode().IsRegular() {
		if h, err = tar.FileInfoHeader(info, ""); err != nil {
			return err
		}
		if content, err = durable.ReadFile(source, maxFile); err != nil {
			return err
		}
	}
	if sum := md5.Sum(content); hex.EncodeToString(sum[:]) != c.MD5 { //nolint:gosec // dpkg's own record
		content = []byte(placeholder)
	}
	h.Name = "." + c.Path
	h.Format = tar.FormatGNU
	h.Size = int64(len(content))
	if err := k.out.WriteHeader(h); err != nil {
		return err
	}
	_, err := k.out.Write(content)
	return err
}

func (k *packer) content(source string, h *tar.Header) error {
	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := k.out.WriteHeader(h); err != nil {
		return err
	}
	if _, err := io.Copy(k.out, f); err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	return nil
}

// diversions maps the files of a package that another one has moved away to their
// places. The database keeps three lines for each: from, to, and the package that moves.
func (d Database) diversions(pkg string) (map[string]string, error) {
	b, err := durable.ReadFile(filepath.Join(d.Dir(), "diversions"), maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read diversions: %w", err)
	}
	lines := strings.Split(string(b), "\n")
	out := map[string]string{}
	for i := 0; i+2 < len(lines); i += 3 {
		if lines[i+2] != pkg {
			out[lines[i]] = lines[i+1]
		}
	}
	return out, nil
}
