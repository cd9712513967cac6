package dpkg

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/internal/base/durable"
)

// Control is what a .deb file says of itself.
type Control struct {
	Package, Version, Architecture string
}

// ReadControl reads a .deb file.
func ReadControl(ctx context.Context, deb string) (Control, error) {
	out, err := run(ctx, "dpkg-deb", "--show", "--showformat=${Package}\t${Version}\t${Architecture}", deb)
	if err != nil {
		return Control{}, fmt.Errorf("read package: %w", err)
	}
	f := strings.Split(out, "\t")
	if len(f) != 3 || f[0] == "" || f[1] == "" {
		return Control{}, fmt.Errorf("the package names no name and version: %.100q", out)
	}
	return Control{f[0], f[1], f[2]}, nil
}

// extractTime bounds the reading of a whole package.
const extractTime = 10 * time.Minute

// ExtractProgram copies a program out of a .deb file. It returns fs.ErrNotExist where the
// package has no such file.
func ExtractProgram(ctx context.Context, deb, path, to string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // what comes after the file is not read
	r, w := io.Pipe()
	go func() {
		problem := &process.Tail{}
		err := process.Run(ctx, process.Command{Argv: []string{"dpkg-deb", "--fsys-tarfile", deb}, Timeout: extractTime, Out: w, Err: problem})
		_ = w.CloseWithError(err) // nil is the end of the file
	}()
	defer r.Close() //nolint:errcheck // of a pipe, which has nothing to lose
	in := tar.NewReader(r)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s in %s: %w", path, filepath.Base(deb), fs.ErrNotExist)
		}
		if err != nil {
			return fmt.Errorf("read package: %w", err)
		}
		if h.Typeflag == tar.TypeReg && filepath.Join("/", h.Name) == path { //nolint:gosec // compared only
			return durable.WriteSynced(to, 0o700, func(w io.Writer) error { _, err := io.CopyN(w, in, h.Size); return err })
		}
	}
}

// ArchiveConffiles lists the configuration files of a .deb file, as absolute paths.
func ArchiveConffiles(ctx context.Context, deb string) ([]string, error) {
	// Exit code 2 stands for "no such file" and for a broken archive alike, so the
	// files are listed first.
	list, err := run(ctx, "dpkg-deb", "--ctrl-tarfile", deb)
	if err != nil {
		return nil, fmt.Errorf("read package: %w", err)
	}
	text, err := fileInTar(strings.NewReader(list), "conffiles")
	if err != nil {
		return nil, fmt.Errorf("read package: %w", err)
	}
	var paths []string
	for line := range strings.Lines(text) {
		// A flag may come first, such as remove-on-upgrade.
		if f := strings.Fields(line); len(f) > 0 && strings.HasPrefix(f[len(f)-1], "/") {
			paths = append(paths, f[len(f)-1])
		}
	}
	return paths, nil
}
