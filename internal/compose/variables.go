package compose

import (
	"errors"
	"reflect"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// labelPrefix begins the variables that have the labels of a machine.
const labelPrefix = "REDFLAG_LABEL_"

// requiredPattern matches a variable that must be set, such as ${DISK:?name a directory}.
var requiredPattern = regexp.MustCompile(`\$\{(\w+):?\?[^}]*\}`)

// substitute replaces the variables of a text. Labels and required variables may be set on the
// machines only. Without them a port or a volume must still be one for the loader.
func (l *loader) substitute(text string, env template.Mapping, used map[string]bool) (string, error) {
	label := false
	lookUp := func(name string) (string, bool) {
		used[name], label = true, label || strings.HasPrefix(name, labelPrefix)
		if strings.HasPrefix(name, labelPrefix) && (strings.HasPrefix(text, "./") || strings.HasPrefix(text, "../")) {
			return "*", true // the path stands for those of all machines: see matching
		}
		return env(name)
	}
	out, err := template.Substitute(text, lookUp)
	_, missing := errors.AsType[*template.MissingRequiredError](err)
	if missing {
		for _, m := range requiredPattern.FindAllStringSubmatch(text, -1) {
			l.required[m[1]] = true
		}
		out, err = template.Substitute(requiredPattern.ReplaceAllString(text, "$${$1}"), lookUp)
	}
	if missing || label {
		if strings.HasPrefix(out, ":/") {
			out = "/machine" + out
		}
		l.perMachine[out] = true
	}
	return out, err
}

// sameButImages reports whether two readings of a project differ in the names of images at most.
func sameButImages(a, b *types.Project) bool {
	without := func(services types.Services) types.Services {
		out := types.Services{}
		for name, s := range services {
			s.Image, s.Build = "", nil
			out[name] = s
		}
		return out
	}
	return a.Name == b.Name && reflect.DeepEqual(without(a.Services), without(b.Services)) && reflect.DeepEqual(without(a.DisabledServices), without(b.DisabledServices)) &&
		reflect.DeepEqual(a.Volumes, b.Volumes) && reflect.DeepEqual(a.Networks, b.Networks) && reflect.DeepEqual(a.Configs, b.Configs) && reflect.DeepEqual(a.Secrets, b.Secrets)
}

// addPassedOn adds the variables that services get from the shell under the same name.
func addPassedOn(used map[string]bool, p *types.Project) {
	for _, s := range p.AllServices() {
		for name := range s.Environment {
			used[name] = true
		}
	}
	for _, s := range p.Secrets {
		used[s.Environment] = true
	}
}
