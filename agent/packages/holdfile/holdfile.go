// Package holdfile edits the files in which package managers keep packages back.
//
// It owns the mark by which RedFlag's entries are told from the administrator's. It must never change the latter.
package holdfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"redflag/internal/base/durable"
	"redflag/internal/distro/excluded"
)

// Mark stands before RedFlag's entries in a comment.
const Mark = "excluded in RedFlag: "

const maxSize = 1 << 20

// Read returns the text of a file, which may be missing.
func Read(path string) (string, error) {
	b, err := durable.ReadFile(path, maxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(b), err
}

// Write replaces the text of a file, or creates the file. Without a text, it removes the file.
func Write(path, text string) error {
	if text == "" {
		return os.RemoveAll(path)
	}
	if err := durable.Rewrite(path, []byte(text)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, []byte(text), 0o644)
}

// Paragraphs is a file with a paragraph for each hold.
type Paragraphs struct {
	Path string
	// Comment is the name of the field that has a paragraph's comment.
	Comment string
	// Fields returns the other lines of a paragraph. version is empty if the hold is for all versions.
	Fields func(pattern, version string) string
}

var emptyLines = regexp.MustCompile(`\n\s*\n`)

// read returns RedFlag's entries, and the other paragraphs.
func (p Paragraphs) read() (entries excluded.Packages, others []string, err error) {
	text, err := Read(p.Path)
	marked := regexp.MustCompile(`(?m)^` + p.Comment + `: ` + Mark + `(\S+)$`)
	for _, paragraph := range emptyLines.Split(text, -1) {
		if found := marked.FindStringSubmatch(paragraph); found != nil {
			entries = append(entries, found[1])
		} else if paragraph = strings.TrimSpace(paragraph); paragraph != "" {
			others = append(others, paragraph+"\n")
		}
	}
	return entries, others, err
}

// Holds returns RedFlag's entries.
func (p Paragraphs) Holds() (excluded.Packages, error) {
	entries, _, err := p.read()
	return entries, err
}

// SetHolds replaces RedFlag's entries.
func (p Paragraphs) SetHolds(entries excluded.Packages) error {
	_, all, err := p.read()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		pattern, version, _ := strings.Cut(entry, "=")
		all = append(all, p.Comment+": "+Mark+entry+"\n"+p.Fields(pattern, version))
	}
	return Write(p.Path, strings.Join(all, "\n"))
}
