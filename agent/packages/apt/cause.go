package apt

import (
	"slices"
	"strings"

	"redflag/api"
)

// Cause implements packages.Patcher. The lines of interest are those of dpkg
//
//	dpkg: error processing package NAME (--configure):
//	 installed NAME package post-installation script subprocess returned error exit status 1
//
// with what the script printed before them, and apt's own errors, which begin with "E: ".
func (m *Manager) Cause(output string) (api.ErrorClass, string) {
	class := classOf(output, api.ErrorInstall)
	lines := strings.Split(strings.TrimSpace(output), "\n")
	for i, line := range lines {
		rest, ok := strings.CutPrefix(line, "dpkg: error processing ")
		if !ok {
			continue
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(rest, "package "), "archive "), " (")
		name = name[strings.LastIndexByte(name, '/')+1:]
		var reasons []string
		if i > 0 && !strings.HasPrefix(lines[i-1], "dpkg") && !strings.HasPrefix(lines[i-1], "Setting up ") {
			reasons = append(reasons, strings.TrimSpace(lines[i-1]))
		}
		if i+1 < len(lines) {
			reasons = append(reasons, strings.TrimSpace(lines[i+1]))
		}
		return class, name + ": " + strings.Join(reasons, "; ")
	}
	i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "E: ") })
	if i < 0 {
		return class, ""
	}
	if j := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "E: ") && classOf(line, "") != "" }); j >= 0 {
		i = j // this line is more specific than the first error
	}
	return class, strings.TrimPrefix(lines[i], "E: ")
}

// classOf derives the class of an apt failure from apt's output.
func classOf(text string, otherwise api.ErrorClass) api.ErrorClass {
	for _, x := range []struct {
		class api.ErrorClass
		words []string
	}{
		{api.ErrorDisk, []string{"No space left on device", "enough free space", "Read-only file system"}},
		{api.ErrorVerify, []string{"EXPKEYSIG", "NO_PUBKEY", "BADSIG", "EXPSIG", "REVKEYSIG", "is not signed", "Hash Sum mismatch", "signature verification failed"}},
	} {
		if slices.ContainsFunc(x.words, func(word string) bool { return strings.Contains(text, word) }) {
			return x.class
		}
	}
	return otherwise
}
