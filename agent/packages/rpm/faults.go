package rpm

import (
	"regexp"
	"slices"
	"strings"

	"redflag/agent/packages/patchset"
)

// dnf and zypper pass on most of rpm's messages, so one reader serves them all. testdata has their output.

var (
	// failedScript matches rpm's line about a script that has failed, in the shell and in Lua, and that of a zypper
	// which runs %posttrans itself. Its group is the package that the script belongs to.
	failedScript = []*regexp.Regexp{
		regexp.MustCompile(`%\w+\((\S+)\) scriptlet failed.*`),
		regexp.MustCompile(`lua script failed: \[string "%\w+\(([^\s)"]+).*`),
		regexp.MustCompile(`(\S+)\.rpm %posttrans script failed.*`),
	}
	// announcedScript matches how dnf 5 and dnf 4 themselves name a failed script. For a trigger, dnf 4 has the wrong package.
	announcedScript = regexp.MustCompile(`^>>> (?:Non-critical e|E)rror in \S+ scriptlet: (\S+).*|^Error in (?:PRE|POST)\w+ scriptlet in rpm package (\S+)$`)
	// refusedPackage matches the lines in which rpm or zypper refuse packages. Its groups are the new versions.
	refusedPackage = []*regexp.Regexp{
		regexp.MustCompile(`installing package (\S+) needs .* on the .* filesystem`),
		regexp.MustCompile(`file .* from install of (\S+) conflicts with file from package \S+`),
		regexp.MustCompile(`file .* conflicts between attempted installs of (\S+) and (\S+)`),
		regexp.MustCompile(`package (\S+) (?:is intended for a|does not verify).*`),
		regexp.MustCompile(`\S.* (?:is needed by|conflicts with) (?:\(installed\) )?(\S+-\S+-\S+\.\w+)$`),
	}
	// failedPackage matches the line with which rpm gives a package up, after the lines that say why.
	failedPackage = regexp.MustCompile(`(?:error: |\[RPM\] )(\S+): (?:install|erase) failed`)
	// zypperConflict matches a conflict that zypper has found before it has called rpm.
	zypperConflict = regexp.MustCompile(`(?m)^File .*\n +from install of\n +(\S+).*\n +conflicts with file(?: |\n.*\n +)from (?:install of\n +(\S+)|package\n +\S+).*`)
	// stepTrigger matches a trigger that runs after the step of the package that fires it. Others run before that step,
	// or once for the whole transaction.
	stepTrigger = regexp.MustCompile(`%(file)?trigger(in|postun)\(`)
	// packageStep matches the steps that install or remove a package. Its group is the package, without dnf 4's epoch.
	packageStep = regexp.MustCompile(`^(?:  |[\[(] *\d+/\d+[\])] )(?:Upgrading|Installing|Reinstalling|Cleanup|Cleaning up|Erasing|Obsoleting|Removing) *:? (?:\d+:)?(\S+)`)
	// step matches the lines with which dnf 4, dnf 5 and zypper begin a step, or introduce a script's output.
	// zypper may announce a script after its output.
	step = regexp.MustCompile(`^(  [A-Z][a-z ]+: .* \d+/\d+ *$|\[ *\d+/\d+\] |>>> (Running|Scriptlet output:)|\( *\d+/\d+\) (Installing|Removing|Cleaning up):|Additional rpm output:|Output of .* script:|Installation of .* failed:)`)
)

// faultsIn returns the packages that the output of dnf or zypper names as failed.
func faultsIn(output string) []patchset.Fault {
	var found faults
	lines := strings.Split(output, "\n")
	begin := 0    // of the present step's output
	present := "" // the package of the last step that had one
	for i, line := range lines {
		if m := packageStep.FindStringSubmatch(line); m != nil {
			present = m[1]
		}
		if step.MatchString(line) {
			begin = i + 1
			continue
		}
		if m := firstMatch(failedScript, line); m != nil {
			unfinishedLine, _, _ := strings.Cut(line, m[0])
			fault := patchset.Fault{Name: nameOf(m[1]), Reason: withWords(m[0], lines[begin:i], unfinishedLine), Script: true}
			if stepTrigger.MatchString(m[0]) {
				fault.FiredBy = present
			}
			found.add(fault)
			begin = i + 1
		} else if m := firstMatch(refusedPackage, line); m != nil {
			found.refuse(m)
		} else if m := failedPackage.FindStringSubmatch(line); m != nil {
			found.add(patchset.Fault{Name: nameOf(m[1]), Reason: withWords(m[0], lines[begin:i], "")})
			begin = i + 1
		}
	}
	for _, m := range zypperConflict.FindAllStringSubmatch(output, patchset.MaxFaults) {
		found.refuse(m)
	}
	for _, line := range lines { // in case rpm's own line is missing
		if m := announcedScript.FindStringSubmatch(line); m != nil {
			found.add(patchset.Fault{Name: nameOf(m[1]) + m[2], Reason: patchset.LastWords(m[:1]), Script: true})
		}
	}
	return found
}

type faults []patchset.Fault

// add keeps the first fault of each package, and that of its trigger for each package that fires it.
func (all *faults) add(f patchset.Fault) {
	known := slices.ContainsFunc(*all, func(other patchset.Fault) bool {
		return other.Name == f.Name && (f.FiredBy == "" || f.FiredBy == other.FiredBy)
	})
	if !known && f.Name != "" && len(*all) < patchset.MaxFaults {
		*all = append(*all, f)
	}
}

// refuse adds the packages in the groups of a match.
func (all *faults) refuse(match []string) {
	reason := patchset.LastWords([]string{strings.Join(strings.Fields(match[0]), " ")})
	for _, spec := range match[1:] {
		all.add(patchset.Fault{Name: nameOf(spec), Reason: reason})
	}
}

func firstMatch(patterns []*regexp.Regexp, line string) []string {
	for _, p := range patterns {
		if m := p.FindStringSubmatch(line); m != nil {
			return m
		}
	}
	return nil
}

// label matches what rpm and the package managers put before and after a script's own words.
var label = regexp.MustCompile(`^>>>( \[RPM\])?|^Error: Subprocess failed.* RPM failed:|(?i:warning|error): $|^\( *\d+/\d+\) Executing .*|^\.*(done|attention|error)\]$`)

// withWords returns the end of a script's output, followed by rpm's verdict.
func withWords(verdict string, lines []string, lastLine string) string {
	var words []string
	for _, line := range slices.Concat(lines, []string{lastLine, verdict}) {
		if !announcedScript.MatchString(line) {
			words = append(words, label.ReplaceAllString(line, ""))
		}
	}
	return patchset.LastWords(words)
}

// nameOf returns the name in NAME-VERSION-RELEASE.ARCH, or "".
func nameOf(spec string) string {
	parts := strings.Split(spec, "-")
	return strings.Join(parts[:max(0, len(parts)-2)], "-")
}
