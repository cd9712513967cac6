package api

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"slices"
	"strings"
)

// Limits on the package list of one machine.
const (
	MaxPackages       = 20_000
	MaxImages         = maxImages // in a scan
	maxPackageLine    = 512       // bytes
	maxPackageChanges = 4 << 20   // bytes, unpacked
)

// Line formats the package as an element of PackageLines. It leaves out SourceVersion.
func (p Package) Line() string {
	return strings.Join([]string{p.Name, p.Version, p.Arch, p.Source, string(p.Kind)}, " ")
}

// SourceEntry returns the element of a list that holds the version of p's source. That version has a line
// of its own, so that all lines of a list have the same fields. Name identifies p, and no package has it.
//
// An agent that knows these versions sends at least one entry, and one for each package with a SourceVersion.
func (p Package) SourceEntry() Package {
	return Package{Kind: PackageSource, Name: p.Name + "=" + p.Version, Version: cmp.Or(p.SourceVersion, p.Version), Source: cmp.Or(p.Source, p.Name)}
}

// ParsePackage is the reverse of Package.Line. It accepts printable ASCII only.
func ParsePackage(line string) (p Package, ok bool) {
	if len(line) > maxPackageLine || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) {
		return p, false
	}
	f := strings.Split(line, " ")
	if len(f) != 5 || f[0] == "" || f[4] == "" {
		return p, false
	}
	return Package{Name: f[0], Version: f[1], Arch: f[2], Source: f[3], Kind: PackageKind(f[4])}, true
}

// PackageLines are the packages of a machine, sorted and without duplicates.
type PackageLines []string

// NewPackageLines returns the lines of the valid packages, MaxPackages at most.
func NewPackageLines(packages []Package) PackageLines {
	var lines PackageLines
	for _, p := range packages {
		line := p.Line()
		if _, ok := ParsePackage(line); ok && len(lines) < MaxPackages {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// Digest returns a hash that identifies the list.
func (l PackageLines) Digest() string {
	sum := sha256.Sum256([]byte(strings.Join(l, "\n")))
	return hex.EncodeToString(sum[:16])
}

// difference returns the lines that are in exactly one of the two lists.
func (l PackageLines) difference(other PackageLines) (out PackageLines) {
	for len(l) > 0 && len(other) > 0 {
		switch strings.Compare(l[0], other[0]) {
		case -1:
			out, l = append(out, l[0]), l[1:]
		case 1:
			out, other = append(out, other[0]), other[1:]
		default:
			l, other = l[1:], other[1:]
		}
	}
	return slices.Concat(out, l, other)
}

// PackageReport tells a node which packages a machine has. The digest is enough if the node knows
// a machine with the same packages.
type PackageReport struct {
	Digest string `json:"digest"`
	// Base is the digest of the list that Changes applies to; empty for the empty list.
	Base string `json:"base,omitempty"`
	// Changes are the lines that are in exactly one of the two lists, compressed with gzip.
	Changes []byte `json:"changes,omitempty"`
}

// PackageReceipt is the answer to a PackageReport.
type PackageReceipt struct {
	// Stored is false if the node knows neither the digest nor the base.
	Stored bool `json:"stored"`
	// Copied says that a second node has the list too, or that the cluster has no second node.
	Copied bool `json:"copied"`
}

// Report returns a report of the changes since base, or of the whole list if base is empty.
func (l PackageLines) Report(base PackageLines) PackageReport {
	var b bytes.Buffer
	w := gzip.NewWriter(&b) // writing to a buffer cannot fail
	_, _ = io.WriteString(w, strings.Join(l.difference(base), "\n"))
	_ = w.Close()
	r := PackageReport{Digest: l.Digest(), Changes: b.Bytes()}
	if len(base) > 0 {
		r.Base = base.Digest()
	}
	return r
}

// Apply returns base with the report's changes applied, or a CodeInvalid error.
func (r PackageReport) Apply(base PackageLines) (PackageLines, error) {
	var text []byte
	in, err := gzip.NewReader(bytes.NewReader(r.Changes))
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(in, maxPackageChanges+1))
	}
	if err != nil {
		return nil, Errorf(CodeInvalid, "unpack the list of packages: %v", err)
	}
	if len(text) > maxPackageChanges {
		return nil, Errorf(CodeInvalid, "the list of packages unpacks to more than %d bytes", maxPackageChanges)
	}
	var changes PackageLines
	for line := range bytes.Lines(text) {
		s := string(bytes.TrimSuffix(line, []byte("\n")))
		if _, ok := ParsePackage(s); !ok || (len(changes) > 0 && s <= changes[len(changes)-1]) {
			return nil, Errorf(CodeInvalid, "%.100q is not a package, or is out of order", s)
		}
		changes = append(changes, s)
	}
	lines := base.difference(changes)
	if len(lines) > MaxPackages || lines.Digest() != r.Digest {
		return nil, Errorf(CodeInvalid, "the list has more than %d packages, or does not match its digest", MaxPackages)
	}
	return lines, nil
}
