package secreturl

import (
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
)

// hidden stands for a secret part of a path.
const hidden = "SECRET"

// secretPaths are the results of HidePaths. The first group of each is what comes before a secret. They belong to
// the process, as its log does.
var secretPaths atomic.Pointer[[]*regexp.Regexp]

var pathPattern = regexp.MustCompile(`^https?://([^/*@?\s]+/(?:[^*?\s]*/)?)\*/?$`)

// HidePaths makes a part of some paths a secret, like a password. Each pattern is the beginning of an address with *
// in place of that part, such as https://dl.example.com/apt/*.
func HidePaths(patterns []string) error {
	var all []*regexp.Regexp
	for _, pattern := range patterns {
		m := pathPattern.FindStringSubmatch(pattern)
		if m == nil { // do not quote it: it may have the secret
			return errors.New("write the address up to its secret, and * in place of that, such as https://dl.example.com/apt/*")
		}
		asFile := strings.ReplaceAll(strings.ReplaceAll(m[1], "_", "%5f"), "/", "_") // as apt names its lists
		all = append(all, regexp.MustCompile(`(?i)(`+regexp.QuoteMeta(m[1])+`)[^/?\s"']+`), regexp.MustCompile(`(?i)(`+regexp.QuoteMeta(asFile)+`)[^_\s"']+`))
	}
	secretPaths.Store(&all)
	return nil
}

// withoutSecretPaths replaces the parts of a text that HidePaths has named.
func withoutSecretPaths(text string) string {
	if all := secretPaths.Load(); all != nil {
		for _, before := range *all {
			text = before.ReplaceAllString(text, "${1}"+hidden)
		}
	}
	return text
}

// HasSecretPath reports whether HidePaths has named a part of an address.
func HasSecretPath(address string) bool { return withoutSecretPaths(address) != address }
