package rpm

import (
	"context"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// Patcher has the methods of packages.Patcher that are the same for all package managers with
// RPM packages.
type Patcher struct{}

// Observe implements packages.Patcher.
func (Patcher) Observe(ctx context.Context, of *patchset.Job) (*api.PatchResult, error) {
	plan, err := of.Plan()
	if err != nil {
		return nil, err
	}
	installed, err := Installed(ctx, "rpm")
	if err != nil {
		return nil, err
	}
	return plan.Observe(func(c api.PackageChange) (string, bool) {
		have := installed.Newest(c.Name, c.Arch)
		if c.Version == "" {
			return have, !installed.Has(c.Name, c.Arch, c.Installed)
		}
		return have, installed.Has(c.Name, c.Arch, c.Version) || (have != "" && !Older(have, c.Version) && !of.Back)
	}), nil
}

// Unfinished implements packages.Patcher: rpm has no half-installed state.
func (Patcher) Unfinished(context.Context) (broken, waiting []api.PackageChange, err error) {
	return nil, nil, nil
}

// Finish implements packages.Patcher.
func (Patcher) Finish(time.Duration) transaction.Command { return transaction.Command{} }

// Remove implements packages.Patcher.
func (Patcher) Remove([]api.PackageChange, time.Duration) transaction.Command {
	return transaction.Command{}
}

// Cause implements packages.Patcher.
func (Patcher) Cause(output string) (api.ErrorClass, string) {
	for _, x := range []struct {
		class api.ErrorClass
		words []string
	}{
		{api.ErrorDisk, []string{"No space left on device", "more space needed", "more space on the", "Read-only file system"}},
		{api.ErrorVerify, []string{"PGP check for package"}}, // dnf 5 names the package after a line that says less
		{api.ErrorVerify, []string{"GPG check FAILED", "is not signed", "Public key for", "Signature verification failed", "GPG signature verification", "signed with an unknown key"}},
		{api.ErrorInstall, []string{"error: ", "Error: ", "scriptlet failed"}},
	} {
		for line := range strings.Lines(output) {
			if slices.ContainsFunc(x.words, func(word string) bool { return strings.Contains(line, word) }) {
				return x.class, strings.TrimSpace(line)
			}
		}
	}
	return api.ErrorInstall, ""
}
