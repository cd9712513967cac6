package enrol

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"redflag/api"
)

// Release has the SHA-256 of this version's binary for Linux, by architecture. A line for an empty one trusts the node.
type Release map[string][]byte

// architectures are those that Script calls by the same name as Go.
var architectures = []string{"386", "amd64", "arm", "arm64", "ppc64le", "riscv64", "s390x"}

// maxArchive is the most that is unpacked of an archive, in bytes.
const maxArchive = 1 << 30

// OwnRelease returns the hash of the running binary, or nothing if that is not for Linux.
func OwnRelease() (Release, error) {
	if runtime.GOOS != "linux" {
		return Release{}, nil
	}
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum, err := hash(f)
	if err != nil {
		return nil, err
	}
	return Release{runtime.GOARCH: sum}, nil
}

// ReadRelease returns the hashes of the binaries in a version's archives, of which dir must have at least one.
func ReadRelease(dir, version string) (Release, error) {
	name := func(arch string) string { return "redflag_" + version + "_linux_" + arch + ".tar.gz" }
	release := Release{}
	for _, arch := range architectures {
		f, err := os.Open(filepath.Join(dir, name(arch)))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		release[arch], err = hashInArchive(f)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "read the binary in %s: %v", f.Name(), err).WithHint("get that archive again")
		}
	}
	if len(release) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "%s has no archive of this version, such as %s", dir, name("amd64")).
			WithHint("name the directory with the release's files, such as dist after make package")
	}
	return release, nil
}

func hashInArchive(r io.Reader) ([]byte, error) {
	unpacked, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	archive := tar.NewReader(io.LimitReader(unpacked, maxArchive))
	for {
		entry, err := archive.Next()
		if err != nil {
			return nil, err
		}
		if entry.Typeflag == tar.TypeReg && strings.HasSuffix(entry.Name, "/bin/redflag") {
			return hash(archive)
		}
	}
}

func hash(r io.Reader) ([]byte, error) {
	sum := sha256.New()
	_, err := io.Copy(sum, r)
	return sum.Sum(nil), err
}

// pins returns the release as Script reads it.
func (r Release) pins() string {
	var words []string
	for arch, sum := range r {
		words = append(words, fmt.Sprintf("%s=%x", arch, sum))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}
