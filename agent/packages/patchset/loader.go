package patchset

import (
	"regexp"
	"slices"
	"strings"

	"redflag/api"
)

// At its first boot, a new shim tells the firmware which versions of GRUB and of itself are revoked (SBAT). No package
// undoes that, so shim and GRUB may only change together, and only forward once the machine has booted with them.

var (
	loaderPart   = regexp.MustCompile(`^(shim|grub2?)(-|$)`)
	signedLoader = regexp.MustCompile(`^(shim(-.*)?|grub-efi-.*-signed|grub2-efi(-.*)?|grub2-.*-efi)$`)
)

// IsLoader reports whether a package is named like a part of shim or GRUB.
func IsLoader(name string) bool { return loaderPart.MatchString(name) }

// IsSignedLoader reports whether a package is named like one with a program that Secure Boot verifies.
func IsSignedLoader(name string) bool { return signedLoader.MatchString(name) }

// IsShim reports whether a package is named like a part of shim.
func IsShim(name string) bool { return IsLoader(name) && strings.HasPrefix(name, "shim") }

// IsSignedGRUB reports whether a package is named like one with a GRUB that shim verifies.
func IsSignedGRUB(name string) bool { return IsSignedLoader(name) && !IsShim(name) }

// KeepLoneShim keeps back the packages of shim if the plan leaves out an update of a signed GRUB. It returns them with the
// reason, and the caller plans again without them. offered are the updates of installed signed GRUBs in the frozen sources,
// whether or not the set has them.
func (j *Job) KeepLoneShim(p *Plan, offered []api.PackageChange) (shim []api.PackageChange, reason string) {
	shim = slices.DeleteFunc(slices.Clone(p.Changes), func(c api.PackageChange) bool {
		return !IsShim(c.Name) || c.Version == "" || c.Version == c.Installed // what is unpacked has to be finished
	})
	lacking := p.lackingGRUB(offered)
	if j.Back || len(shim) == 0 || len(lacking) == 0 {
		return nil, ""
	}
	cause, advice := api.KeptOther, "shim follows once the machine can install that"
	if len(j.ExcludedOf(lacking)) > 0 {
		cause = api.KeptNeeds
		advice = "that is excluded"
	} else if needs, _ := j.Beyond(lacking); len(needs) > 0 {
		cause, advice = api.KeptNeeds, "approve that too"
		for i := range needs {
			needs[i].For = shim[0].Name
		}
		p.Result.Companions = Merge(p.Result.Companions, needs)
	}
	reason = "a new shim may revoke the installed GRUB, so it needs " + Names(lacking) + "; " + advice
	for _, c := range shim {
		p.KeepBack(c, cause, reason)
	}
	return shim, reason
}

// lackingGRUB returns the updates of signed GRUBs that the plan leaves out. Those of a skipped source are not among offered.
func (p *Plan) lackingGRUB(offered []api.PackageChange) []api.PackageChange {
	updates := slices.Clone(offered)
	for _, k := range p.Result.Kept {
		if IsSignedGRUB(k.Name) && k.Cause != api.KeptNewer {
			updates = Merge(updates, []api.PackageChange{{Name: k.Name, Arch: k.Arch, Installed: k.Installed, Version: k.Version}})
		}
	}
	return slices.DeleteFunc(updates, func(u api.PackageChange) bool {
		return slices.ContainsFunc(p.Changes, func(c api.PackageChange) bool {
			return c.Name == u.Name && SameArch(c.Arch, u.Arch) && (c.Version == u.Version || c.Version == "")
		})
	})
}
