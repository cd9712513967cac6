package stick

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"redflag/internal/base/durable"
	"redflag/internal/base/text"
)

const (
	// fileLabels has the labels of a folder. Readers pass over a name with a dot.
	fileLabels    = ".redflag.json"
	maxLabelBytes = 16 << 20
	// maxLabels is how many of the latest labels count, and maxLabelText the length of their names in bytes.
	maxLabels    = 64
	maxLabelText = 300
)

// Label says what files are for. It is only shown to people, and gives the files no authority.
type Label struct {
	Artifact string   `json:"artifact"`
	Version  string   `json:"version"`
	Files    []string `json:"files"` // by SHA-256
}

// AddLabel adds a label to the folder.
func (f Folder) AddLabel(l Label) error {
	b, err := json.Marshal(withLabel(readLabels(f.Dir), l))
	if err != nil {
		return err
	}
	return writeSynced(filepath.Join(f.Dir, fileLabels), bytes.NewReader(b))
}

// LabelsOf returns the labels of the folders that have files.
func LabelsOf(files []File) (all []Label) {
	read := map[string]bool{}
	for _, f := range files {
		if read[f.dir] {
			continue
		}
		read[f.dir] = true
		for _, l := range readLabels(f.dir) {
			l.Artifact = text.Printable(text.Head(l.Artifact, maxLabelText))
			l.Version = text.Printable(text.Head(l.Version, maxLabelText))
			all = withLabel(all, l)
		}
	}
	return all
}

// readLabels returns none if they are missing or damaged: the files work without them.
func readLabels(dir string) (labels []Label) {
	path := filepath.Join(dir, fileLabels)
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || durable.ReadJSON(path, maxLabelBytes, &labels) != nil {
		return nil
	}
	return labels
}

// withLabel adds a label to others, and merges those of one version.
func withLabel(labels []Label, l Label) []Label {
	if i := slices.IndexFunc(labels, func(o Label) bool { return o.Artifact == l.Artifact && o.Version == l.Version }); i >= 0 {
		l.Files = slices.Concat(l.Files, labels[i].Files)
		labels = slices.Delete(labels, i, i+1)
	}
	l.Files = slices.Compact(slices.Sorted(slices.Values(l.Files)))
	labels = append(labels, l)
	return labels[max(0, len(labels)-maxLabels):]
}
