package state

import (
	"strings"

	"redflag/api"
)

// idCalled returns the ID that a name stands for: itself, or else that of the only person with this present name or
// address. An ID comes first, because people may choose their names. An unknown name is returned as it is.
func idCalled(get getter, people []personRow, name string) (string, *api.Error) {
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

// foldASCII returns s with a to z for A to Z. Unlike strings.ToLower, it is the same in every version of Go.
func foldASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, s)
}

// IDCalled returns the ID that RevokeOperator takes a name or an address for.
func (m *Machine) IDCalled(name string) (string, *api.Error) {
	return idCalled(m.read, readAll[personRow](m, keyPerson), name)
}
