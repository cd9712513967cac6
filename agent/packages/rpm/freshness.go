package rpm

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/lists"
	"redflag/internal/distro/sources/repomd"
)

// firstTimestamp is the lowest revision of an index that is a time. Some distributions write their version there.
const firstTimestamp = 1_000_000_000

// Lists describes the machine's lists of the repository. stamp is the file in its cache that the package
// manager touches after each successful check, or "" if there is none.
func (r *Repository) Lists(stamp string) lists.Source {
	s := lists.Source{
		Name: r.ID, URLs: r.Indexes, Security: strings.Contains(strings.ToLower(r.ID), "security"),
		Fixed:    slices.ContainsFunc(r.Indexes, lists.Snapshot.MatchString),
		Mentions: []string{"'" + r.ID + "'", `"` + r.ID + `"`, "[" + r.ID + "|"}, // by dnf 4, dnf 5 and zypper
	}
	if len(r.Addresses) > 0 {
		s.Root = r.Addresses[0].Root()
	}
	if info, err := os.Stat(stamp); err == nil {
		s.Checked = info.ModTime()
	}
	index, err := repomd.ParseIndex([]byte(read(filepath.Join(filepath.Dir(stamp), repomd.IndexName))))
	if err != nil {
		return s
	}
	s.Advisories = slices.ContainsFunc(index.Files, func(f repomd.File) bool { return f.Kind == repomd.KindUpdateinfo })
	if index.Revision >= firstTimestamp {
		s.Published = time.Unix(index.Revision, 0)
	}
	return s
}
