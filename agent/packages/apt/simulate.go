package apt

import (
	"context"
	"errors"
	"strings"

	"redflag/agent/host/process"
	"redflag/api"
)

// aptFailed is the exit code of apt after an error.
const aptFailed = 100

// simulate returns what an apt-get command would do, and the debug output with apt's reasons. The error
// names the packages whose dependencies are not met.
func simulate(ctx context.Context, argv []string) (plan, debug string, err error) {
	output := &process.Tail{Keep: maxOutput}
	argv = append(argv, "--simulate", "-o", "Debug::NoLocking=true", "-o", "APT::Get::Show-User-Simulation-Note=false")
	plan, err = process.Ask(ctx, process.Question{Argv: argv, Env: env, Err: output})
	if err == nil {
		return plan, output.String(), nil
	}
	// apt prints unmet dependencies with the plan, which Ask drops after a failure.
	plan, _ = process.Ask(ctx, process.Question{Argv: argv, Env: env, Codes: []int{aptFailed}})
	if reason := unmet(plan + output.String()); reason != "" {
		err = errors.New("unmet dependencies: " + reason)
	}
	return "", "", err
}

// simulate returns what apt would change with the job's configuration.
func (j *job) simulate(ctx context.Context, args ...string) (changes []api.PackageChange, debug string, err error) {
	text, debug, err := simulate(ctx, j.argv(args...))
	changes = changesIn(text)
	for i, c := range changes {
		if c.Arch == "" { // apt prints a removed package's architecture only if it is foreign
			changes[i].Arch = j.installed[c.Name].Arch
		}
	}
	return changes, debug, err
}

// unmet returns why apt cannot install something: the indented lines after "The
// following packages have unmet dependencies:".
func unmet(text string) string {
	_, text, _ = strings.Cut(text, " dependencies:\n")
	var reasons []string
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, " ") {
			break
		}
		reasons = append(reasons, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(reasons, "; ")
}

// changesIn reads a simulated upgrade.
func changesIn(text string) (out []api.PackageChange) {
	for line := range strings.Lines(text) {
		if c, _, ok := parseChange(line); ok {
			out = append(out, c)
		}
	}
	return out
}

// parseChange reads a line of a simulated upgrade, if it is one of
//
//	Inst NAME[:ARCH] [OLD] (NEW ORIGIN [ARCH]) …
//	Remv NAME[:ARCH] [OLD] …
//
// without [OLD] for a package that is not installed. ORIGIN has the labels of sources, which are
// free text.
func parseChange(line string) (c api.PackageChange, origin string, ok bool) {
	verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	name, rest, _ := strings.Cut(rest, " ")
	c.Name, c.Arch, _ = strings.Cut(name, ":")
	if old, found := strings.CutPrefix(rest, "["); found {
		c.Installed, rest, _ = strings.Cut(old, "]")
	}
	if verb != "Inst" {
		return c, "", verb == "Remv" || verb == "Purg"
	}
	rest, ok = strings.CutPrefix(strings.TrimSpace(rest), "(")
	c.Version, origin, _ = strings.Cut(rest, " ")
	origin = origin[:max(0, strings.LastIndex(origin, "])"))]
	c.Arch = origin[strings.LastIndexByte(origin, '[')+1:]
	return c, origin, ok
}
