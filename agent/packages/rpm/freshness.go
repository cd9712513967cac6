package rpm

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/lists"
	"redflag/internal/sources/repomd"
)

// firstTimestamp is the lowest revision of an index that is a time. Some distributions write their version there.
const firstTimestamp = 1_000_000_000

// Lists describes the machine's lists of the repository. stamp is the file in its cache that the package
// manager touches after each successful check, or "" if there is none.
func (r *Repository) Lists(stamp string) lists.Source {
	s := lists.Source{
		Name: r.ID, URLs: r.Indexes, Security: strings.Contains(strings.ToLower(r.ID), "security"),
		Fixed: slices.ContainsFunc(r.Indexes, lists.Snapshot.MatchString),
	}
	if info, err := os.Stat(stamp); err == nil {
		s.Checked = info.ModTime()
	}
	if index, err := repomd.ParseIndex([]byte(read(filepath.Join(filepath.Dir(stamp), repomd.IndexName)))); err == nil && index.Revision >= firstTimestamp {
		s.Published = time.Unix(index.Revision, 0)
	}
	return s
}
