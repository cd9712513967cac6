package compose

import (
	"errors"
	"reflect"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// labelPrefix is the prefix of the variables that hold a machine's labels.
const labelPrefix = "REDFLAG_LABEL_"

// requiredPattern matches a variable that must be set, such as ${DISK:?name a directory}.
var requiredPattern = regexp.MustCompile(`\$\{(\w+):?\?[^}]*\}`)

// substitute replaces the variables in text. Labels and required variables may be set only on the
// machines, but the loader must still be able to parse a port or a volume without them.
func (l *loader) substitute(text string, env template.Mapping, used map[string]bool) (string, error) {
	label := false
	lookUp := func(name string) (string, bool) {
		used[name], label = true, label || strings.HasPrefix(name, labelPrefix)
		if strings.HasPrefix(name, labelPrefix) && (strings.HasPrefix(text, "./") || strings.HasPrefix(text, "../")) {
			return "*", true // a wildcard covers the paths of all machines: see matching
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

// sameButImages reports whether two loads of a project are equal apart from their image names.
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
