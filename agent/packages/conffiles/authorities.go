package conffiles

import (
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/packages/dpkg"
)

// ca-certificates keeps a list of the authorities that the machine trusts. Its script puts "!" before each one that the
// installed version lacks, and later takes that mark for an administrator's wish. So a plain downgrade would switch off,
// for good, every authority that only one of the two versions has.
const (
	authoritiesPackage = "ca-certificates"
	authoritiesList    = "/etc/ca-certificates.conf"
	authoritiesDir     = "/usr/share/ca-certificates"
	shippedAuthorities = "mozilla/"
)

// readAuthorities returns the list if it belongs to the package, and otherwise the zero value.
func readAuthorities(db dpkg.Database, name string) (File, error) {
	if name != authoritiesPackage {
		return File{}, nil
	}
	path := filepath.Join(db.Root(), authoritiesList)
	if target, err := filepath.EvalSymlinks(path); err == nil { // the script reads through a link, and then replaces it
		path = target
	}
	return readFile(path)
}

// authoritiesBefore returns the present list without the changes that an upgrade has made to the list was.
// An administrator's changes stay.
func authoritiesBefore(db dpkg.Database, was, now File) File {
	if was.Content == nil || now.Content == nil {
		return File{}
	}
	had := map[string]bool{}
	for line := range strings.Lines(string(was.Content)) {
		had[strings.TrimSpace(line)] = true
	}
	list := []byte{}
	for line := range strings.Lines(string(now.Content)) {
		name, off := strings.CutPrefix(strings.TrimSpace(line), "!")
		added := strings.HasPrefix(name, shippedAuthorities) && !had[name] && !had["!"+name]
		switch {
		case added && !off:
		case off && had[name] && !hasAuthority(db, name):
			list = append(list, name+"\n"...)
		default:
			list = append(list, line...)
		}
	}
	now.Content = list
	return now
}

func hasAuthority(db dpkg.Database, name string) bool {
	_, err := os.Stat(filepath.Join(db.Root(), authoritiesDir, name))
	return err == nil
}
