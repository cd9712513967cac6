package publish

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/text"
	"redflag/trust"
)

// A bundle is a tar file with signed metadata and payloads, for the transfer to an
// air-gapped cluster:
//
//	metadata/1.root.json, metadata/2.root.json, …   every root, in order
//	metadata/targets.json                           the current targets
//	metadata/roles/NAME.json                        one file per delegated role
//	payloads/NAME/VERSION                           the payloads, in any order
//
// A bundle contains no secrets. The importer knows the hash of the first root from
// elsewhere, and trusts only what can be verified from that root.
const (
	bundleRoots    = "metadata/"
	bundleTargets  = "metadata/targets.json"
	bundleRoles    = "metadata/roles/"
	bundlePayloads = "payloads/"
	// bundleFormat is the number of this format. The header of each metadata file holds this number and the
	// version that wrote the bundle; bundles from the earliest versions have neither.
	bundleFormat     = 1
	bundleFormatKey  = "REDFLAG.format"
	bundleVersionKey = "REDFLAG.version"
	// maxBundleRoots is the number of root updates that an agent follows.
	maxBundleRoots = 256
)

// ErrBundle reports a damaged or invalid bundle.
var ErrBundle = errors.New("the bundle is not usable")

func badBundle(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrBundle, fmt.Sprintf(format, args...))
}

const copyBundleAgain = "copy the file again, or repeat the export"

// damagedBundle is the error for bytes that cannot be read, or are not those that were exported.
func damagedBundle(cause error) error {
	damaged := api.Errorf(api.CodeInternal, "it is damaged").WithHint(copyBundleAgain)
	return fmt.Errorf("%w: %w: %w", ErrBundle, damaged, cause)
}

// refusedMetadata is the error for metadata that was read whole, but fails its checks.
func refusedMetadata(cause error) error {
	refused := api.Errorf(api.CodeInternal, "%v", cause).WithHint(copyBundleAgain)
	if errors.Is(cause, trust.ErrExpired) {
		refused = refused.WithHint("check this computer's date; if it is right, renew that role in the source cluster " +
			"with redflag keys renew ROLE, and repeat the export")
	}
	return fmt.Errorf("%w: %w", ErrBundle, refused)
}

// copyFromBundle is trust.CopyVerified for a file of a bundle.
func copyFromBundle(dst io.Writer, file io.Reader, size int64, sum string) error {
	if err := trust.CopyVerified(dst, file, size, sum); err != nil {
		return damagedBundle(err)
	}
	return nil
}

// bundleReader reads a bundle once, from front to back, and holds no payload in
// memory.
type bundleReader struct {
	tar     *tar.Reader
	now     time.Time
	root    []byte
	count   int // number of roots read
	targets []byte
	roles   int // number of roles read
	named   map[string]trust.Target
}

// openBundle reads and verifies the metadata. pin is the hash of the first root.
// Expired targets are refused: the source cluster must renew them first.
func openBundle(r io.Reader, pin string, now time.Time) (*bundleReader, error) {
	b := &bundleReader{tar: tar.NewReader(r), now: now}
	for {
		h, err := b.next()
		if err != nil {
			return nil, err
		}
		if h.Name == bundleTargets {
			return b, b.readTargets(h)
		}
		if err := b.readRoot(h, pin); err != nil {
			return nil, err
		}
	}
}

func (b *bundleReader) next() (*tar.Header, error) {
	h, err := b.tar.Next()
	if errors.Is(err, io.EOF) {
		return nil, damagedBundle(io.ErrUnexpectedEOF)
	}
	if err != nil && b.root == nil { // the file may be no bundle at all
		return nil, badBundle("%v", err)
	}
	if err != nil {
		return nil, damagedBundle(err)
	}
	number, _ := strconv.Atoi(h.PAXRecords[bundleFormatKey])
	written := durable.Format{Number: number, Version: text.Printable(h.PAXRecords[bundleVersionKey])}
	if err := written.Check("the bundle", bundleFormat); err != nil {
		return nil, err
	}
	if h.Typeflag != tar.TypeReg {
		return nil, badBundle("%.100q is not a regular file", h.Name)
	}
	return h, nil
}

// small reads a metadata file.
func (b *bundleReader) small(h *tar.Header, limit int64) ([]byte, error) {
	if h.Size > limit {
		return nil, badBundle("%.100q has %d bytes, more than %d", h.Name, h.Size, limit)
	}
	data, err := io.ReadAll(io.LimitReader(b.tar, limit))
	if err != nil {
		return nil, damagedBundle(err)
	}
	return data, nil
}

func (b *bundleReader) readRoot(h *tar.Header, pin string) error {
	if want := bundleRoots + strconv.Itoa(b.count+1) + ".root.json"; h.Name != want || b.count == maxBundleRoots {
		return badBundle("found %.100q where %s was expected", h.Name, want)
	}
	next, err := b.small(h, trust.MaxRootLength)
	if err != nil {
		return err
	}
	if b.root == nil && trust.RootHash(next) != pin {
		return api.Errorf(api.CodeDenied, "the bundle's first root has hash %s, not %.100s", trust.RootHash(next), pin).
			WithHint("redflag keys status prints the hash in the source cluster; if that one differs too, do not trust the bundle")
	}
	if err := trust.CheckRootUpdate(b.root, next); err != nil {
		return refusedMetadata(err)
	}
	b.root, b.count = next, b.count+1
	return nil
}

func (b *bundleReader) readTargets(h *tar.Header) error {
	if b.root == nil {
		return badBundle("it has no root")
	}
	data, err := b.small(h, trust.MaxTargetsLength)
	if err != nil {
		return err
	}
	summary, err := trust.CheckTargets(b.root, data, b.now)
	if err != nil {
		return refusedMetadata(err)
	}
	b.targets, b.named = data, summary.Targets
	return nil
}

// readRole reads the metadata of a delegated role. It precedes all payloads.
func (b *bundleReader) readRole(h *tar.Header) error {
	if b.roles++; b.roles > trust.MaxDelegations {
		return badBundle("it has more than %d roles", trust.MaxDelegations)
	}
	data, err := b.small(h, trust.MaxTargetsLength)
	if err != nil {
		return err
	}
	role := strings.TrimSuffix(strings.TrimPrefix(h.Name, bundleRoles), ".json")
	summary, err := trust.CheckDelegated(b.targets, role, data, b.now)
	if err != nil {
		return refusedMetadata(err)
	}
	addTargets(b.named, summary.Targets)
	return nil
}

// payload returns the signed target of the next payload and its bytes, which are not
// verified yet. After the last payload it returns io.EOF.
func (b *bundleReader) payload() (trust.Target, io.Reader, error) {
	h, err := b.tar.Next()
	for ; err == nil && strings.HasPrefix(h.Name, bundleRoles); h, err = b.tar.Next() {
		if err := b.readRole(h); err != nil {
			return trust.Target{}, nil, err
		}
	}
	if errors.Is(err, io.EOF) {
		return trust.Target{}, nil, io.EOF
	}
	if err != nil {
		return trust.Target{}, nil, damagedBundle(err)
	}
	name, ok := strings.CutPrefix(h.Name, bundlePayloads)
	t, signed := b.named[name]
	switch {
	case !ok || h.Typeflag != tar.TypeReg || path.Clean(h.Name) != h.Name:
		return t, nil, badBundle("%.100q is not a payload", h.Name)
	case !signed:
		return t, nil, badBundle("%.100q is not signed", name)
	case h.Size != t.Length:
		return t, nil, badBundle("%s has %d bytes, %d were signed", name, h.Size, t.Length)
	}
	delete(b.named, name) // a payload may occur only once
	return t, b.tar, nil
}
