package zypper

import (
	"encoding/xml"
	"fmt"

	"redflag/api"
)

const kindPackage = "package"

// answer is the relevant part of zypper's --xmlout output.
type answer struct {
	Messages      []string   `xml:"message"`
	Updates       []solvable `xml:"update-status>update-list>update"`
	Upgrade       []solvable `xml:"install-summary>to-upgrade>solvable"`
	Change        []solvable `xml:"install-summary>to-change-arch>solvable"`
	UpAndChange   []solvable `xml:"install-summary>to-upgrade-change-arch>solvable"`
	DownAndChange []solvable `xml:"install-summary>to-downgrade-change-arch>solvable"`
	Downgrade     []solvable `xml:"install-summary>to-downgrade>solvable"`
	Install       []solvable `xml:"install-summary>to-install>solvable"`
	Remove        []solvable `xml:"install-summary>to-remove>solvable"`
	Locked        []solvable `xml:"locks>lock>matches>match"`
	Problem       string     `xml:"prompt>description"`
}

// solvable is a package, a patch or a product.
type solvable struct {
	Kind    string `xml:"kind,attr"`
	Type    string `xml:"type,attr"`
	Name    string `xml:"name,attr"`
	Arch    string `xml:"arch,attr"`
	Edition string `xml:"edition,attr"`
	Old     string `xml:"edition-old,attr"`
	Source  struct {
		Alias string `xml:"alias,attr"`
	} `xml:"source"`
}

func parse(text string) (*answer, error) {
	a := &answer{}
	if err := xml.Unmarshal([]byte(text), a); err != nil {
		return nil, fmt.Errorf("read the answer of zypper: %w", err)
	}
	return a, nil
}

func valid(name, arch, version string) bool {
	return api.ValidPackage(name) && api.ValidPackage(arch) && api.ValidPackageVersion(version)
}

// changes returns what zypper would do with packages.
func (a *answer) changes() (out []api.PackageChange) {
	add := func(all []solvable, change func(solvable) api.PackageChange) {
		for _, s := range all {
			if s.Type == kindPackage && valid(s.Name, s.Arch, s.Edition) {
				c := change(s)
				c.Name, c.Arch = s.Name, s.Arch
				out = append(out, c)
			}
		}
	}
	for _, replaced := range [][]solvable{a.Upgrade, a.Change, a.Downgrade, a.UpAndChange, a.DownAndChange} {
		add(replaced, func(s solvable) api.PackageChange { return api.PackageChange{Installed: s.Old, Version: s.Edition} })
	}
	add(a.Install, func(s solvable) api.PackageChange { return api.PackageChange{Version: s.Edition} })
	add(a.Remove, func(s solvable) api.PackageChange { return api.PackageChange{Installed: s.Edition} })
	return out
}

// updates returns the packages in a list of updates.
func (a *answer) updates() (out []api.PackageUpdate) {
	for _, u := range a.Updates {
		if u.Kind == kindPackage && valid(u.Name, u.Arch, u.Edition) {
			out = append(out, api.PackageUpdate{Name: u.Name, Arch: u.Arch, Installed: u.Old, Candidate: u.Edition, Vendor: u.Source.Alias})
		}
	}
	return out
}
