package apt

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/packages/patchset"
	"redflag/api"
)

// Cause implements packages.Patcher. It prefers what dpkg says about a package to apt's own errors, which begin with "E: ".
func (m *Manager) Cause(output string) (api.ErrorClass, string) {
	class := classOf(output, api.ErrorInstall)
	if faults := faultsIn(output); len(faults) > 0 {
		return class, faults[0].String()
	}
	lines := strings.Split(strings.TrimSpace(output), "\n")
	i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "E: ") })
	if i < 0 {
		return class, ""
	}
	if j := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "E: ") && classOf(line, "") != "" }); j >= 0 {
		i = j // this line is more specific than the first error
	}
	return class, strings.TrimPrefix(lines[i], "E: ")
}

// Blame implements packages.Patcher. apt fails whenever a script does.
func (m *Manager) Blame(_ context.Context, of *patchset.Job, output string, succeeded bool) ([]patchset.Fault, error) {
	if succeeded {
		return nil, nil
	}
	faults := faultsIn(output)
	return faults, of.Blame(faults)
}

var (
	// dpkgError matches the line with which dpkg gives a package up. It has the package's name, or else that at the
	// beginning of its file's name. apt numbers the files of a large install.
	dpkgError = regexp.MustCompile(`dpkg: error processing (?:package ([^\s:]+)\S*|archive (?:\S*/apt-dpkg-install-[^/]*/\d+-|.*/)?([^\s/_]+)_\S*) \(`)
	// dpkgStep matches the line with which dpkg begins the work on a package.
	dpkgStep = regexp.MustCompile(`^(Setting up|Preparing to unpack|Unpacking|Removing|Processing triggers for|\(Reading database) `)
)

// faultsIn returns the packages about which dpkg has said
//
//	dpkg: error processing package NAME (--configure):
//	 installed NAME package post-installation script subprocess returned error exit status 1
//
// with what their scripts have printed before that. It leaves out those that only wait for another package.
func faultsIn(output string) (faults []patchset.Fault) {
	lines := strings.Split(output, "\n")
	begin := 0 // of the present step's output
	for i, line := range lines {
		if dpkgStep.MatchString(line) {
			begin = i + 1
		}
		m := dpkgError.FindStringSubmatch(line)
		if m == nil || i+1 == len(lines) || len(faults) == patchset.MaxFaults {
			continue
		}
		unfinishedLine, _, _ := strings.Cut(line, m[0])
		words := slices.Concat(lines[min(begin, i):i], []string{unfinishedLine, lines[i+1]})
		begin = i + 2
		name := m[1] + m[2]
		waits := strings.HasPrefix(lines[i+1], " dependency problems")
		if !waits && !slices.ContainsFunc(faults, func(f patchset.Fault) bool { return f.Name == name }) {
			faults = append(faults, patchset.Fault{Name: name, Reason: patchset.LastWords(words)})
		}
	}
	return faults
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
