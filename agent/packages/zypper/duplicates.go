package zypper

import (
	"context"
	"os"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/rpm"
	"redflag/api"
)

// findDuplicates notes approved versions that are installed alongside the versions they replace: rpm was
// interrupted, and has not run all scripts. zypper sees nothing to do for them.
func (z *job) findDuplicates(ctx context.Context) error {
	installed, err := rpm.Installed(ctx, "rpm")
	if err != nil {
		return err
	}
	for _, p := range z.Set.Packages {
		versions := installed[p.Name+"."+p.Arch]
		if len(versions) < 2 || !slices.Contains(versions, p.Version) {
			continue
		}
		provides, err := process.Ask(ctx, process.Question{Argv: []string{"rpm", "--query", "--provides", p.Name + "." + p.Arch}})
		if err != nil {
			return err
		}
		if !multiversion(zyppConf(), p.Name, provides) {
			c := api.PackageChange{Name: p.Name, Arch: p.Arch, Version: p.Version}
			z.plan.Fail(c, "an interrupted upgrade has left two versions; run on the machine: zypper install --force "+p.Name)
		}
	}
	return nil
}

func zyppConf() string {
	text, _ := os.ReadFile("/etc/zypp/zypp.conf") // the file is optional
	return string(text)
}

// multiversion reports whether zypper keeps several versions of a package, as it does of kernels.
func multiversion(conf, name, provides string) bool {
	rules := []string{"provides:multiversion(kernel)"}
	for line := range strings.Lines(conf) {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "multiversion" {
			rules = append(rules, strings.Fields(strings.ReplaceAll(value, ",", " "))...)
		}
	}
	return slices.ContainsFunc(rules, func(rule string) bool {
		capability, isCapability := strings.CutPrefix(rule, "provides:")
		return rule == name || (isCapability && slices.Contains(strings.Fields(provides), capability))
	})
}
