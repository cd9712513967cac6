package apt

import (
	"context"
	"errors"
	"strings"

	"redflag/agent/process"
	"redflag/api"
)

// aptFailed is the exit code of apt after an error.
const aptFailed = 100

// simulate returns what a call of apt-get would do, and what it says of its reasons. The error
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
		if c.Arch == "" { // apt names that of a removed package only if it is foreign
			changes[i].Arch = j.installed[c.Name].Arch
		}
	}
	return changes, debug, err
}

// unmet returns apt's reasons for an install that is impossible: the indented lines after "The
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

// changesIn reads a simulated upgrade, whose lines of interest are
//
//	Inst NAME[:ARCH] [OLD] (NEW ORIGIN [ARCH]) …
//	Remv NAME[:ARCH] [OLD] …
//
// without [OLD] for a package that is not installed.
func changesIn(text string) (out []api.PackageChange) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 3 || (f[0] != "Inst" && f[0] != "Remv" && f[0] != "Purg") {
			continue
		}
		c, rest := api.PackageChange{}, f[2:]
		c.Name, c.Arch, _ = strings.Cut(f[1], ":")
		if old, ok := strings.CutPrefix(rest[0], "["); ok {
			c.Installed, rest = strings.TrimSuffix(old, "]"), rest[1:]
		}
		if f[0] != "Inst" {
			out = append(out, c)
			continue
		}
		if len(rest) == 0 || !strings.HasPrefix(rest[0], "(") {
			continue
		}
		c.Version = strings.Trim(rest[0], "()")
		for _, word := range rest[1:] { // the last one in the parentheses
			if strings.HasSuffix(word, ")") {
				c.Arch = strings.Trim(word, "[])")
				break
			}
		}
		out = append(out, c)
	}
	return out
}
