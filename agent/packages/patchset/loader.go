package patchset

import "regexp"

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
