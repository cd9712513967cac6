package rpm

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// Kernels has the names of the installed packages that belong to kernels.
type Kernels struct {
	// Images are the packages that a machine boots, and those that stand for them.
	Images []string
	// Parts are all packages that are installed once for each kernel, the images too.
	Parts []string
}

// InstalledKernels goes by what packages provide, as dnf and zypper do.
func InstalledKernels(ctx context.Context) (Kernels, error) {
	images, err := providers(ctx, "kernel", "kernel-uname-r")
	if err != nil {
		return Kernels{}, err
	}
	parts, err := providers(ctx, "installonlypkg(kernel)", "installonlypkg(kernel-module)", "multiversion(kernel)")
	return Kernels{Images: images, Parts: slices.Concat(images, parts)}, err
}

// providers returns the names of the installed packages that provide one of the capabilities.
func providers(ctx context.Context, capabilities ...string) (names []string, err error) {
	q := process.Question{Argv: append([]string{"rpm", "--query", "--queryformat", `name=%{NAME}\n`, "--whatprovides"}, capabilities...)}
	for i := range capabilities { // the exit code counts those that nothing provides
		q.Codes = append(q.Codes, i+1)
	}
	text, err := process.Ask(ctx, q)
	if err != nil {
		return nil, fmt.Errorf("list the installed kernels: %w", err)
	}
	for word := range strings.FieldsSeq(text) {
		if name, ok := strings.CutPrefix(word, "name="); ok {
			names = append(names, name)
		}
	}
	return names, nil
}

// IsRelease reports whether a version of a kernel's package has the release that uname -r prints. Red Hat
// appends the architecture to the version. SUSE puts the flavour in the place of the last number.
func IsRelease(version, arch, release string) bool {
	version = version[strings.IndexByte(version, ':')+1:]
	if strings.HasPrefix(release, version+"."+arch) {
		return true
	}
	last := strings.LastIndexByte(version, '.')
	return last > strings.IndexByte(version, '-') && strings.HasPrefix(release, version[:last]+"-")
}

// Erase returns the command that removes the Installed versions of all these packages, or none if another package needs one.
// dnf would refuse the running kernel, and both dnf and zypper would remove what depends on it.
func Erase(packages []api.PackageChange, scriptTime time.Duration) transaction.Command {
	argv := []string{"rpm", "--erase"}
	for _, c := range packages {
		c.Version = c.Installed
		argv = append(argv, Spec(c))
	}
	return transaction.Command{Argv: argv, Timeout: scriptTime}
}
