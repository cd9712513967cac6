package changelog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources/bounded"
	"redflag/internal/sources/pkgversion"
)

// An RPM file has a lead, a header with signatures, the header that describes the package, and
// the files.
const (
	leadSize         = 96
	headerMagic      = 0x8eade801
	maxTags          = 1 << 12
	tagChangelogName = 1081
	tagChangelogText = 1082
)

var errNotRPM = errors.New("not an RPM package, or a damaged one")

// rpmHeader holds the tag values of an RPM header.
type rpmHeader struct {
	tags []rpmTag
	data []byte
}

type rpmTag struct{ Tag, Type, Offset, Count uint32 }

// rpmHeading finds the version in "Name <address> - 1:3.0.7-27" and "Name <address> [5.14.0-427.el9]".
var rpmHeading = regexp.MustCompile(`[ >\[]-?(\d[\w.+:~^-]{0,127})\]?\s*$`)

// ReadRPM adds the entries of the changelog in an RPM package. An entry without a version belongs
// to the next version that was built.
func (l *Log) ReadRPM(r io.Reader) error {
	signatures, err := readRPMHeader(r, leadSize)
	if err != nil {
		return err
	}
	h, err := readRPMHeader(r, -len(signatures.data)&7) // aligned to 8 bytes
	if err != nil {
		return err
	}
	names, texts := h.texts(tagChangelogName), h.texts(tagChangelogText)
	l.Revision = revision
	version, versioned := l.Version, false
	for i := 0; i < min(len(names), len(texts)) && l.full() == nil; i++ {
		if m := rpmHeading.FindStringSubmatch(names[i]); m != nil {
			version, versioned = strings.Clone(m[1]), true
		}
		l.Entries = append(l.Entries, l.rpmEntry(version, texts[i]))
	}
	if l.noteCut(l.full()); !versioned {
		l.Entries = nil
	}
	return nil
}

// rpmEntry reads the text of an entry. A CVE that several of its lines name counts once.
func (l *Log) rpmEntry(version, text string) Entry {
	e, it, before := Entry{Version: version}, item{}, l.cves
	for line := range strings.SplitSeq(text, "\n") {
		l.readLine(&e, &it, line)
	}
	cut := l.cves == maxCVEs
	slices.Sort(e.CVEs)
	slices.Sort(e.Reverted)
	if e.CVEs, e.Reverted = slices.Compact(e.CVEs), slices.Compact(e.Reverted); !cut {
		l.cves = before + len(e.CVEs)
	}
	return e
}

func readRPMHeader(r io.Reader, skip int) (h rpmHeader, err error) {
	var start struct{ Magic, _, Tags, Size uint32 }
	if _, err := io.CopyN(io.Discard, r, int64(skip)); err != nil {
		return h, errNotRPM
	}
	if binary.Read(r, binary.BigEndian, &start) != nil || start.Magic != headerMagic || start.Tags > maxTags {
		return h, errNotRPM
	}
	if start.Size > maxText {
		return h, fmt.Errorf("the header of the package %w of %s", bounded.ErrExceeded, api.Bytes(maxText))
	}
	h.tags = make([]rpmTag, start.Tags)
	if binary.Read(r, binary.BigEndian, h.tags) != nil {
		return h, errNotRPM
	}
	if h.data, err = io.ReadAll(io.LimitReader(r, int64(start.Size))); err != nil || len(h.data) != int(start.Size) {
		return h, errNotRPM
	}
	return h, nil
}

// texts returns the first values of a tag that has a list of strings.
func (h rpmHeader) texts(tag uint32) []string {
	for _, t := range h.tags {
		if t.Tag == tag && t.Offset < uint32(len(h.data)) {
			all := strings.SplitN(string(h.data[t.Offset:]), "\x00", int(min(t.Count, maxEntries))+1)
			return all[:len(all)-1]
		}
	}
	return nil
}

// distTag matches the part of a release that most changelogs leave out: they write 25.1 for 25.el9_3.1.
var distTag = regexp.MustCompile(`\.(el|fc|amzn)\d+(_\d+)?`)

// RPMFixes returns what an RPM package fixes for a machine that has the installed version.
func (l *Log) RPMFixes(installed string) api.Fixes {
	entries, whole := l.rpmSince(installed)
	return l.since(installed, pkgversion.RPM, entries, whole)
}

// rpmSince returns the entries after an installed version, and whether the list is complete.
func (l *Log) rpmSince(installed string) (entries []Entry, whole bool) {
	installed = distTag.ReplaceAllString(installed, "")
	for i, e := range l.Entries {
		if !pkgversion.Below(pkgversion.RPM, installed, distTag.ReplaceAllString(e.Version, "")) {
			return l.Entries[:i], true
		}
	}
	return l.Entries, false
}
