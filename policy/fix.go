package policy

import (
	"context"
	"slices"
	"strings"

	"redflag/api"
)

// Fix brings the updates for some CVEs or packages to the machines that lack them, between two dates and with the rules
// of their policies. Call Check, Find and Plan, then Start for each step, and Review once their rollouts have ended.
//
// Like a run, it keeps no state: the names of its sets and rollouts tell a later Fix what is done.
type Fix struct {
	// Runner has the keys of a person, who signs as Role, or as targets if that is empty.
	*Runner
	Role string

	CVEs, Packages []string
	Machines       api.Selector
	// Local has the policies in this computer's files. With OnlyLocal, the last signed sets of other policies do not count.
	Local     []*Policy
	OnlyLocal bool
	// Default has the rules for machines without a policy.
	Default *Policy
	// Now lifts the maintenance windows, and Urgent is that of api.Plan.
	Now, Urgent bool
	// Unattended says that nobody reads the warnings before the fix is signed, so that it must not pass a block.
	Unattended bool
}

// Want adds a CVE or the name of a package to what is fixed.
func (f *Fix) Want(target string) error {
	if strings.HasPrefix(strings.ToUpper(target), "CVE-") {
		id, err := api.ParseCVE(target)
		f.CVEs = append(f.CVEs, id)
		return err
	}
	if !api.ValidPackage(target) {
		return api.Errorf(api.CodeInvalid, "%.130q is neither a CVE nor the name of a package", target).
			WithHint("write an ID such as CVE-2024-3094, or a name such as openssl, without a pattern")
	}
	f.Packages = append(f.Packages, target)
	return nil
}

// Targets returns the CVEs and the packages, sorted.
func (f *Fix) Targets() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.CVEs, f.Packages))))
}

// Check returns the error with which the nodes would refuse Now, so that nothing is signed in vain.
func (f *Fix) Check(ctx context.Context) error {
	if !f.Now {
		return nil
	}
	self, err := get[api.Whoami](ctx, f.Client, "/v1/operators/self")
	if err != nil {
		return err
	}
	if self.Role.Rank() < api.OperatorAdmin.Rank() {
		return api.Errorf(api.CodeDenied, "%s has the role %s, and --now needs the role %s, as a change of %s does", self.ID, self.Role, api.OperatorAdmin, api.SettingWindows).
			WithHint("ask an admin, or leave out --now to wait for the windows")
	}
	return nil
}
