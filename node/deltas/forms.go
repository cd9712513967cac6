package deltas

import (
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
)

// formOf returns the form that a request gets at most. Layers and lists have only one.
func formOf(req *deltaproto.Request) deltaproto.Form {
	if req.Installed == nil || req.Version < rebuild.VersionCompact {
		return deltaproto.Quick
	}
	return req.Form.Known()
}

// optionsOf returns how the delta for a request is made.
func optionsOf(req *deltaproto.Request) rebuild.Options {
	if form := formOf(req); form.IsCompact() {
		return rebuild.Options{
			Level: level, Version: rebuild.VersionCompact, Form: rebuild.Compact, Memory: form.Memory(),
			AllLevels: true, Trials: true,
		}
	}
	// Layers come from many programs, of which none writes the bytes of xz or zstd.
	isPackage := req.Installed != nil
	return rebuild.Options{
		Level: level, Version: min(req.Version, rebuild.VersionProbes),
		NoPrograms: !isPackage, AllLevels: isPackage, Trials: true,
	}
}

// wantedForms returns the forms that the machines with each installed package are going to request.
func (d *Deltas) wantedForms() map[pkgbase.Package][]deltaproto.Form {
	agents := map[deltaproto.Form]map[string]bool{}
	for id := range d.supplied() {
		form := d.cfg.FormOf(id)
		if agents[form] == nil {
			agents[form] = map[string]bool{}
		}
		agents[form][id] = true
	}
	wanted := map[pkgbase.Package][]deltaproto.Form{}
	for form, selected := range agents {
		for p := range d.installedOn(selected) {
			wanted[p] = append(wanted[p], form)
		}
	}
	return wanted
}

// pairsOf returns the deltas to a result that machines want from some earlier versions.
func pairsOf(result string, bases []pkgbase.Package, wanted map[pkgbase.Package][]deltaproto.Form) (pairs []pair) {
	for _, base := range bases {
		for _, form := range wanted[base] {
			pairs = append(pairs, pair{result, base, form})
		}
	}
	return pairs
}
