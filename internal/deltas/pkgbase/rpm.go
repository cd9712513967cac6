package pkgbase

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"redflag/internal/distro/rpmfile"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/repomd"
)

// queryTime limits a query of rpm's database.
const queryTime = time.Minute

// rpmManifest describes an RPM package by its header, with which the base begins. Of files with the same content, the
// base has the first.
func rpmManifest(h *rpmfile.Header, files []rpmfile.File) *manifest {
	m, seen := &manifest{id: sha256Of(h.Text), head: h.Text, files: map[string]string{}, newHash: h.NewHash}, map[string]bool{}
	for _, f := range files {
		if f.Public && !f.Config && !seen[f.Digest] {
			m.files[relative(f.Dir+f.Name)], seen[f.Digest] = f.Digest, true
		}
	}
	return m
}

// readRPM describes a package file, and adds its files to a spool.
func readRPM(ctx context.Context, src *io.SectionReader, to *spool) (*manifest, error) {
	h, err := rpmfile.Read(src)
	if err != nil {
		return nil, err
	}
	files, err := h.Files()
	if err != nil || to.w == io.Discard {
		return rpmManifest(h, files), err
	}
	plain, done, err := bounded.Unpack(src)
	if err != nil {
		return nil, err
	}
	defer done()
	archive := rpmfile.NewArchive(plain, files)
	for range len(files) + 1 {
		size, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return rpmManifest(h, files), nil
		}
		if err == nil {
			_, err = to.add(archive, size, h.NewHash())
		}
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
	}
	return nil, rpmfile.ErrFormat
}

// fromRPM describes the package by rpm's database, which has the header as the package file had it.
func (p *Installed) fromRPM(ctx context.Context) (*manifest, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	spec := repomd.Spec(p.Name, p.Version, p.Arch)
	text, err := exec.CommandContext(ctx, "rpm", "--root", p.Root, "--query", "--queryformat", "%{HEADERIMMUTABLE}", "--", spec).Output()
	if err != nil {
		return nil, fmt.Errorf("ask rpm for %s: %w", spec, err)
	}
	h, err := rpmfile.ReadText(hex.NewDecoder(bytes.NewReader(text)))
	if err != nil {
		return nil, err
	}
	files, err := h.Files()
	return rpmManifest(h, files), err
}
