package apt

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/host/process"
	"redflag/internal/distro/sources"
)

// namesPerCall limits the length of a command line.
const namesPerCall = 500

// policy is what apt knows about one package.
type policy struct {
	installed, candidate string
	versions             []version // the newest first
}

// version is a version of a package in apt's lists, or the installed one.
type version struct {
	name     string
	priority int
	lists    []string // lists of the package sources that offer this version
	phased   bool
}

// rank returns the position of a version among all, 0 for the newest, or -1.
func (p policy) rank(name string) int {
	return slices.IndexFunc(p.versions, func(v version) bool { return v.name == name })
}

// upgrades returns the versions from the candidate down to, but excluding, the installed version.
func (p policy) upgrades() []version {
	from, to := p.rank(p.candidate), p.rank(p.installed)
	if from < 0 || to < from {
		return nil
	}
	return p.versions[from:to]
}

// policies returns the apt-cache policy of the named packages.
func policies(ctx context.Context, aptCache, names []string) (map[string]policy, error) {
	out := map[string]policy{}
	for chunk := range slices.Chunk(names, namesPerCall) {
		text, err := process.Ask(ctx, process.Question{Argv: slices.Concat(aptCache, []string{"policy"}, chunk)})
		if err != nil {
			return nil, wrap("list the versions that apt offers", err)
		}
		parsePolicy(text, out)
	}
	return out, nil
}

// parsePolicy reads the output of apt-cache policy:
//
//	NAME:
//	  Installed: 1.0
//	  Candidate: 2.0
//	  Version table:
//	     2.0 500
//	        500 http://deb.example.org stable/main amd64 Packages
//	 *** 1.0 100
//	        100 /var/lib/dpkg/status
func parsePolicy(text string, out map[string]policy) {
	name := ""
	for line := range strings.Lines(text) {
		f := strings.Fields(strings.TrimPrefix(line, " ***"))
		if line[0] != ' ' {
			name = strings.TrimSuffix(strings.TrimSpace(line), ":")
			delete(out, name) // apt prints a package as often as it is named
		}
		if len(f) < 2 {
			continue
		}
		p := out[name]
		priority, err := strconv.Atoi(f[1])
		switch {
		case f[0] == "Installed:":
			p.installed = f[1]
		case f[0] == "Candidate:":
			p.candidate = f[1]
		case err == nil:
			p.versions = append(p.versions, version{name: f[0], priority: priority, phased: strings.Contains(line, "(phased ")})
		case len(p.versions) > 0 && len(f) > 2: // the line for dpkg's own list has only a path
			v := &p.versions[len(p.versions)-1]
			v.lists = append(v.lists, strings.Join(f[1:], " "))
		}
		out[name] = p
	}
}

// securityLists returns the lists of packages that have security updates, from the output of
// apt-cache policy without names:
//
//	500 http://deb.example.org stable/main amd64 Packages
//	    release v=12,o=Debian,a=stable-security,l=Debian-Security,c=main
//
// A list is false if it is for another release than the machine's codename.
func securityLists(text, codename string) map[string]bool {
	found, list := map[string]bool{}, ""
	for line := range strings.Lines(text) {
		first, rest, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " ")
		if first == "release" && strings.Contains(strings.ToLower(rest), "security") {
			fields := map[string]string{}
			for field := range strings.SplitSeq(rest, ",") {
				key, value, _ := strings.Cut(field, "=")
				fields[key] = value
			}
			found[list] = !sources.OtherRelease(fields["o"], fields["n"], codename)
		}
		list = rest
	}
	return found
}
