package repomd

import (
	"io"
	"strings"

	"redflag/api"
)

// KindUpdateinfo is the kind of the file that lists the advisories.
const KindUpdateinfo = "updateinfo"

// Advisory is what a distribution announces about an update.
type Advisory struct {
	Security bool
	Severity string // in the distribution's words, such as Important
	// References are the IDs of the advisory's CVEs. Fedora leaves them out, and names CVEs in Text.
	References []string
	Text       string
	Packages   []Package // without their files
}

// update is an advisory in the list.
type update struct {
	Type        string `xml:"type,attr"`
	Title       string `xml:"title"`
	Severity    string `xml:"severity"`
	Description string `xml:"description"`
	References  []struct {
		Type  string `xml:"type,attr"`
		ID    string `xml:"id,attr"`
		Title string `xml:"title,attr"`
	} `xml:"references>reference"`
	Packages []struct {
		Name    string `xml:"name,attr"`
		Arch    string `xml:"arch,attr"`
		Epoch   string `xml:"epoch,attr"`
		Version string `xml:"version,attr"`
		Release string `xml:"release,attr"`
	} `xml:"pkglist>collection>package"`
}

// Advisories calls each for every advisory in a list of the kind KindUpdateinfo, which may be
// compressed.
func Advisories(r io.Reader, each func(*Advisory)) error {
	return elements(r, "update", func(u *update) {
		a := Advisory{Security: u.Type == "security", Severity: strings.TrimSpace(u.Severity)}
		texts := []string{u.Title, u.Description}
		for _, ref := range u.References {
			if ref.Type == "cve" {
				a.References = append(a.References, ref.ID)
			}
			texts = append(texts, ref.Title)
		}
		a.Text = strings.Join(texts, "\n")
		for _, p := range u.Packages {
			if version := fullVersion(p.Epoch, p.Version, p.Release); api.ValidPackageVersion(version) {
				a.Packages = append(a.Packages, Package{Name: p.Name, Arch: p.Arch, Version: version})
			}
		}
		each(&a)
	})
}
