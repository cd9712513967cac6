package debian

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/debrelease"
)

// The dry run verifies the new sources with the old apt. The new one is stricter, and the machine would silently get no
// more updates from a source that it refuses.

var keyName = regexp.MustCompile(`\.(gpg|asc)$`)

// Refused returns a reason for each source that the new release's apt would refuse, with what to do about it. lists is
// the directory with the indexes of the rewritten sources.
func (s *Sources) Refused(lists string) (reasons []string) {
	for _, f := range slices.Concat(s.list, s.listParts) {
		entries := debrelease.LineEntries
		if filepath.Ext(f.path) == ".sources" {
			entries = debrelease.StanzaEntries
		}
		for _, e := range entries(f.after) {
			why := s.whyRefused(e, signatureOf(lists, e))
			reason := "the apt of " + covered + " would refuse " + secreturl.Redact(e.URI) + " in " + f.path + ", because " + why
			if why != "" && !slices.Contains(reasons, reason) {
				reasons = append(reasons, reason)
			}
		}
	}
	return reasons
}

// signatureOf returns the file that has the signature of a source's index, or nothing.
func signatureOf(lists string, e debrelease.Entry) []byte {
	return []byte(listed(lists, e.URI, e.Suite, "InRelease") + listed(lists, e.URI, e.Suite, "Release.gpg"))
}

func (s *Sources) whyRefused(e debrelease.Entry, signature []byte) string {
	if e.Trusted {
		return ""
	}
	keys := namedKeys(e.SignedBy)
	common := keys == nil
	if common {
		keys = keysIn(filesIn(s.keyParts, keyName)...)
	}
	strength := keys.SigningKey(signature)
	if common && strength != sources.KeyAccepted {
		switch keysIn(s.legacyKeys).SigningKey(signature) {
		case sources.KeyAccepted:
			return "its key is only in " + s.legacyKeys + ": export the key to a file in /etc/apt/keyrings, and name that file with signed-by"
		case sources.KeyWithSHA1:
			strength = sources.KeyWithSHA1
		case sources.KeyMissing:
		}
	}
	if strength == sources.KeyWithSHA1 {
		return "its key is self-signed with SHA-1: put the vendor's current key in /etc/apt/keyrings and name it with signed-by, or remove the source"
	}
	return ""
}

// namedKeys returns the keys of the option signed-by, or nil if that has only fingerprints.
func namedKeys(signedBy string) sources.Keys {
	if strings.HasPrefix(signedBy, "-----BEGIN") {
		return sources.Keys{[]byte(signedBy)}
	}
	names := strings.Fields(strings.ReplaceAll(signedBy, ",", " "))
	return keysIn(slices.DeleteFunc(names, func(name string) bool { return !filepath.IsAbs(name) })...)
}

func keysIn(paths ...string) (keys sources.Keys) {
	for _, path := range paths {
		keys = append(keys, []byte(textOf(path)))
	}
	return keys
}
