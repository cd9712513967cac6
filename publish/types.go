package publish

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/trust"
)

// The CLIs up to 0.3.0 refuse all of a role's metadata if it has one target of a type that they do
// not know. Later ones keep such a target as it is.

// firstTypes are the install types that every released CLI knows.
var firstTypes = []api.InstallType{api.InstallFile, api.InstallArchive, api.InstallDeb, api.InstallExec, api.InstallSelf, api.InstallModule}

// lastWithout returns the last released version that cannot read a type, or "" if all can.
func lastWithout(kind api.InstallType) string {
	switch {
	case slices.Contains(firstTypes, kind):
		return ""
	case kind == api.InstallPatches:
		return "0.1.0"
	case slices.Contains([]api.InstallType{api.InstallMSI, api.InstallEXE, api.InstallRAUC, api.InstallSWUpdate}, kind):
		return "0.2.0"
	}
	return "0.3.0"
}

// formOf names what a CLI must know to read an install, and returns the last released version that does not.
func formOf(how *api.Install) (form, last string) {
	if how.Kind() == api.InstallMSI && how.Product != "" {
		return "msi with --product", "0.3.0"
	}
	return string(how.Kind()), lastWithout(how.Kind())
}

// warnOfType warns if t is the first target of a type that a released CLI cannot read. current is the role's
// metadata without t, or nil. concerns says whether such a CLI may be in use.
func (p *Publisher) warnOfType(current []byte, t trust.Target, concerns func() bool) {
	form, last := formOf(t.Custom.Install)
	if last == "" {
		return
	}
	signed, _ := p.Keys.Check(p.role(), current, time.Time{}) // metadata that is missing or invalid has no targets
	for _, other := range signed.Targets {
		if known, _ := formOf(other.Custom.Install); known == form {
			return
		}
	}
	if !concerns() {
		return
	}
	p.warn(fmt.Sprintf("this is the first payload of type %s: from now on a CLI of %s or earlier cannot publish, renew keys or export bundles", form, last),
		"this CLI is new enough; upgrade older ones with which operators or CI jobs sign")
}

// mayHaveOldCLIs is false for a cluster that got its keys after all versions that lastWithout names.
func (p *Publisher) mayHaveOldCLIs(ctx context.Context) bool {
	status, err := trustStatus(ctx, p.Client)
	return err != nil || status.FirstLevel == 0
}
