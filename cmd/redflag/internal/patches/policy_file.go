package patches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/base/textfile"
	"redflag/policy"
)

// policyDir has the policies of this computer's timer.
const policyDir = "/etc/redflag/policies"

// policyFlags are the flags of "patches approve" that are keys of a policy too.
var policyFlags = []string{
	"to", "security", "older-than", "only", "except", "from", "reboot", "check", "check-within", "step-timeout", "allow-remove", "keep-unused",
	"contact-within", "keyring", "source-urls", "confirmed-only", "rehearse-within", "reboot-for-services", "no-rollback",
}

// policyFiles returns the files that paths name. Of a directory these are its YAML files, which may be none.
func policyFiles(paths []string) (files []string, err error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, cli.Usagef("%w\n  next: name a policy, or a directory of policies, with --file", err)
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, cli.WrongUsage(err)
		}
		for _, e := range entries {
			if isPolicyFile(e) {
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
	}
	return files, nil
}

func noPolicyIn(paths []string) error {
	return cli.Usagef("there is no policy in %s\n  next: create a policy with redflag patches setup, or see redflag patches run --help to write your own", strings.Join(paths, ", "))
}

func isPolicyFile(e os.DirEntry) bool { return hasPolicyName(e.Name()) }

func hasPolicyName(file string) bool {
	ext := strings.ToLower(filepath.Ext(file))
	return (ext == ".yaml" || ext == ".yml") && !strings.HasPrefix(file, ".")
}

// policyUse says which parts of a policy a command needs.
type policyUse int

const (
	wholePolicy policyUse = iota
	onlyRules             // not its dates
)

// readPolicy reads a policy, and refuses a new one that does not name its time zone. A file has no zone of its own,
// because it moves from one computer to another. A policy that is in force stays in UTC.
func readPolicy(ctx context.Context, file string, use policyUse, client *api.Client, warnings io.Writer) (*policy.Policy, error) {
	p, withoutZone, err := parsePolicy(file, use, client, warnings)
	if err != nil || len(withoutZone) == 0 {
		return p, err
	}
	inForce, err := policy.InForce(ctx, client, p.Name)
	if err != nil {
		return nil, about(file, err)
	}
	zone := "Europe/Berlin"
	if own, err := cli.Zone(); err == nil {
		zone = own.String()
	}
	lines := strings.Join(withoutZone, `", "`)
	if !inForce {
		return nil, cli.Usagef("%s: a new policy must name its time zone, which is missing in \"%s\"\n  next: add the zone at the end, as in \"%s\"", file, lines, policy.WhenWithZone(withoutZone[0], zone))
	}
	if zone != "UTC" {
		fmt.Fprintln(warnings, cli.Plain(fmt.Sprintf("warning: %s: \"%s\" is in UTC; add UTC, or the zone that you mean", file, lines)))
	}
	return p, nil
}

// parsePolicy reads a policy with the flags of the commands that it stands for, so that both take the same values.
// withoutZone has the entries that name no time zone, and that it has read as UTC.
func parsePolicy(file string, use policyUse, client *api.Client, warnings io.Writer) (_ *policy.Policy, withoutZone []string, _ error) {
	a, p, when := &approval{}, &policy.Policy{File: file}, ""
	approve, keys := a.command(), &cobra.Command{Use: "redflag patches run"}
	keys.SetErr(warnings)
	f := keys.Flags()
	for _, name := range policyFlags {
		f.AddFlag(approve.Flags().Lookup(name))
	}
	a.confirmedOnly = true // nobody reads the warning about a source for which only a node vouches
	f.StringVar(&p.Name, "name", strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)), "")
	f.StringVar(&when, "when", "", "")
	f.BoolVar(&p.Scan, "scan", true, "")
	f.DurationVar(&p.WithdrawAfter, "withdraw-after", 0, "")
	plan := rollouts.AddPlanFlags(keys, func(windows []string) ([]api.Window, error) {
		for text := range strings.SplitSeq(strings.Join(windows, ";"), ";") {
			if cli.LacksZone([]string{text}) {
				withoutZone = append(withoutZone, strings.TrimSpace(text))
			}
		}
		return cli.WindowsInUTC(windows)
	})
	cli.ReadValues(keys)
	if err := cli.ApplyFile(keys, file); err != nil {
		return nil, nil, err
	}
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() { // a pipe cannot be read twice
		text, err := textfile.Read(file, textfile.MaxSize)
		if err != nil {
			return nil, nil, cli.WrongUsage(err)
		}
		p.Text = string(text)
	}
	if when == "" {
		return nil, nil, cli.Usagef("the policy %s does not say when to patch\n  next: add a line such as \"when: second tuesday 02:00-05:00 Europe/Berlin\"", file)
	}
	if use == wholePolicy && policy.WhenWithZone(when, "UTC") != when {
		withoutZone = append(withoutZone, when)
	}
	a.relativeTo(filepath.Dir(file))
	var errs [4]error
	p.When, errs[0] = policy.ParseWhen(when)
	p.Install, errs[1] = a.install()
	p.Approval, errs[2] = a.toApproval(client, cli.NewBar(io.Discard))
	p.Plan, errs[3] = plan()
	err := cmp.Or(errs[:]...)
	if err == nil {
		err = p.Validate()
	}
	return p, withoutZone, about(file, err)
}

// relativeTo makes the paths of a policy relative to its directory: a timer has no working directory of its own.
func (a *approval) relativeTo(dir string) {
	complete := func(path *string) {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	complete(&a.sourceURLs)
	for i := range a.keyrings {
		complete(&a.keyrings[i])
	}
}

// invalidFile is a file that is no valid policy.
type invalidFile struct {
	path string
	err  error
}

// readPolicies returns the valid policies in files, and the other files.
func readPolicies(ctx context.Context, files []string, use policyUse, client *api.Client, warnings io.Writer) (all []*policy.Policy, invalid []invalidFile) {
	for _, file := range files {
		p, err := readPolicy(ctx, file, use, client, warnings)
		if err == nil && slices.ContainsFunc(all, func(o *policy.Policy) bool { return strings.EqualFold(o.Name, p.Name) }) {
			err = cli.Usagef("%s: this file is skipped, because another policy has the name %s\n  next: give each policy its own name, by adding a line such as \"name: weekly\" to its file", file, p.Name)
		}
		if err != nil {
			invalid = append(invalid, invalidFile{file, err})
		} else {
			all = append(all, p)
		}
	}
	return all, invalid
}

// about says which policy an error belongs to. Of an api.Error only the message and the hint are printed.
func about(subject string, err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return api.Errorf(e.Code, "%s: %s", subject, e.Message).WithHint("%s", e.Hint)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	return nil
}
