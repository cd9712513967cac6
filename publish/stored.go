package publish

import (
	"cmp"
	"reflect"
	"slices"

	"redflag/api"
	"redflag/trust"
)

// repeatsPlatform reports whether a version is already signed for exactly the platform that the operator has given.
// Versions up to 1.1.0 did not read the platform from the binary, and repeating their publication must be no conflict.
func repeatsPlatform(published []trust.Target, version string, given *api.TargetFor) bool {
	given = cmp.Or(given, &api.TargetFor{})
	return slices.ContainsFunc(published, func(t trust.Target) bool {
		signed := cmp.Or(t.Custom.For, &api.TargetFor{})
		return t.Custom.Version == version && slices.Equal(signed.OS, given.OS) && slices.Equal(signed.Arch, given.Arch)
	})
}

// repeatsInstall reports whether a version is already signed with exactly the install that the operator has given.
// Versions up to 1.2.0 added neither the contact check nor restarts, and repeating their publication must be no conflict.
func repeatsInstall(published []trust.Target, version string, given *api.Install) bool {
	return slices.ContainsFunc(published, func(t trust.Target) bool {
		return t.Custom.Version == version && reflect.DeepEqual(t.Custom.Install, given)
	})
}

// asReversible returns what versions up to 1.2.0 signed for a package with --no-rollback, or nil for any other install.
func asReversible(given *api.Install) *api.Install {
	if given == nil || !given.NoRollback || !given.Irreversible {
		return nil
	}
	earlier := *given
	earlier.Irreversible = false
	return &earlier
}

// repeats reports whether t is the published target, which lacks ApprovedFor if 1.0.0 has signed it.
func repeats(t, published trust.Target) bool {
	if published.Custom.ApprovedFor == nil {
		t.Custom.ApprovedFor = nil
	}
	return t.Equal(published)
}
