package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"

	"redflag/api"
)

// reportPackages sends the agent's whole list of packages, if the profile has any.
func (a *agent) reportPackages(ctx context.Context) error {
	if a.p.packages <= 0 {
		return nil
	}
	defer a.link.close()
	err := a.link.Do(ctx, http.MethodPost, "/v1/inventory", packagesOf(a.link.of, a.p.packages).Report(nil), &api.PackageReceipt{})
	return err
}

// packagesOf returns the packages of a machine in an untidy fleet, where no two lists are equal. The
// fleet has three releases and twenty roles, a tenth of each machine's packages are at one of five other
// versions, and every hundredth machine has xz-utils 5.6.1.
func packagesOf(machine, count int) api.PackageLines {
	all := make([]api.Package, count)
	for i := range all {
		name, revision := fmt.Sprintf("libcommon%d", i), 0
		if i > count*4/5 {
			name = fmt.Sprintf("role%d-tool%d", machine%20, i)
		}
		if rand.N(10) == 0 {
			revision = 1 + rand.N(5)
		}
		all[i] = api.Package{Kind: api.PackageDeb, Name: name, Arch: "amd64", Version: fmt.Sprintf("1.%d-1+deb%du%d", i, 11+machine%3, revision)}
	}
	all[0].Name, all[0].Version = "xz-utils", "5.4.1-1"
	if machine%100 == 0 {
		all[0].Version = "5.6.1-1"
	}
	return api.NewPackageLines(all)
}
