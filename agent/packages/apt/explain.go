package apt

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
)

const (
	// maxExplained is the number of packages for which apt is asked why it keeps them back. Those that only need
	// an allowed removal do not count.
	maxExplained = 60
	unexplained  = "apt keeps it back"
)

// explain finds out what the machine would have to change to install c: apt plans it alone, and
// may upgrade other packages. If that only removes packages that the set allows to remove, explain
// adds them to c and returns true. Otherwise it keeps c back.
func (j *job) explain(ctx context.Context, c *choice) bool {
	if j.explained >= maxExplained || len(c.removes) > 0 {
		j.plan.KeepBack(c.PackageChange, api.KeptOther, unexplained)
		return false
	}
	changes, _, err := j.simulate(ctx, "-o", "Dir::Etc::Preferences="+filepath.Join(j.Dir, fileOpenPins),
		"-o", "Dir::Cache::srcpkgcache="+filepath.Join(j.Dir, fileCache), // otherwise each call reads all lists
		"install", j.key(c.Name, c.Arch)+"="+c.Version)
	if err != nil {
		j.plan.KeepBack(c.PackageChange, api.KeptOther, err.Error())
		return false
	}
	if needs, removes := j.Beyond(changes); len(needs)+len(removes) > 0 {
		j.KeepBeyond(j.plan, c.PackageChange, needs, removes)
		return false
	}
	if c.removes = slices.DeleteFunc(changes, func(x api.PackageChange) bool { return x.Version != "" }); len(c.removes) == 0 {
		j.plan.KeepBack(c.PackageChange, api.KeptOther, unexplained)
	}
	return len(c.removes) > 0
}

// rootsOf returns the packages whose upgrade needs the named new package, from lines of apt's debug output:
// "Installing NAME as Depends of OTHER".
func rootsOf(text, name string) (roots []string) {
	because := map[string][]string{}
	for line := range strings.Lines(text) {
		if i := strings.Index(line, "Installing "); i > 0 { // the first match follows "Calculating upgrade..." on the same line
			line = line[i:]
		}
		f := strings.Fields(line)
		if len(f) == 6 && f[0] == "Installing" && f[2] == "as" && f[4] == "of" {
			added, _, _ := strings.Cut(f[1], ":")
			because[added] = append(because[added], f[5])
		}
	}
	seen := map[string]bool{}
	var walk func(string)
	walk = func(name string) {
		plain, _, _ := strings.Cut(name, ":")
		if seen[plain] {
			return
		}
		seen[plain] = true
		if len(because[plain]) == 0 {
			roots = append(roots, name)
		}
		for _, by := range because[plain] {
			walk(by)
		}
	}
	walk(name)
	return roots
}
