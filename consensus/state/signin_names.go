package state

import (
	"strings"

	"redflag/api"
)

// resolveOperatorID returns the operator ID for a name. If the name is an existing ID, it returns that ID. Otherwise
// it returns the ID of the only person with this name or email address. IDs take precedence, because people can
// choose their names. An unknown name is returned unchanged.
func resolveOperatorID(get getter, people []personRow, name string) (string, *api.Error) {
	id := name
	if strings.Contains(name, "@") {
		id = PersonName(name)
	}
	person, _, _ := strings.Cut(id, "+")
	known := get(idKey(keyOperator, id), &Operator{}) || get(idKey(keyPerson, person), &personRow{})
	if known || id == api.Founder || id == "" {
		return id, nil
	}
	var fitting []string
	for _, p := range people {
		if foldASCII(p.PresentName) == foldASCII(name) || foldASCII(p.PresentEmail) == foldASCII(name) {
			fitting = append(fitting, p.ID)
		}
	}
	switch len(fitting) {
	case 0:
		return name, nil
	case 1:
		return fitting[0], nil
	}
	return name, api.Errorf(api.CodeConflict, "nobody is revoked, because several people are called %q: %.500s", name, strings.Join(fitting, ", ")).
		WithHint("name one of these; redflag operator list tells them apart")
}

// foldASCII converts the ASCII letters of s to lower case. Unlike strings.ToLower, its result cannot change with the
// version of Go.
func foldASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, s)
}

// ResolveOperatorID returns the ID of the operator or person with this name or email address.
func (m *Machine) ResolveOperatorID(name string) (string, *api.Error) {
	return resolveOperatorID(m.read, readAll[personRow](m, keyPerson), name)
}
