package dpkg

import (
	"context"
	"slices"
	"strings"
)

// NeededBy returns the roots, and those of the candidates that they depend on or recommend, directly or not.
func (d Database) NeededBy(ctx context.Context, roots, candidates []Package) ([]Package, error) {
	if len(roots) == 0 {
		return nil, nil
	}
	needs, provides := map[Package][]string{}, map[Package][]string{}
	for _, p := range slices.Concat(roots, candidates) {
		text, err := d.query(ctx, "--show", `--showformat=${Package},${Provides}\t${Pre-Depends},${Depends},${Recommends}`, "--", p.Qualified())
		if err != nil {
			return nil, err
		}
		offered, wanted, _ := strings.Cut(text, "\t")
		provides[p], needs[p] = namesIn(offered), namesIn(wanted)
	}
	needed := slices.Clone(roots)
	for i := 0; i < len(needed); i++ {
		isWanted := func(name string) bool { return slices.Contains(needs[needed[i]], name) }
		for _, c := range candidates {
			if !slices.Contains(needed, c) && slices.ContainsFunc(provides[c], isWanted) {
				needed = append(needed, c)
			}
		}
	}
	return needed, nil
}

// namesIn returns the names in a field such as "a (>= 1) | b:any, c".
func namesIn(field string) (names []string) {
	for _, relation := range strings.FieldsFunc(field, func(r rune) bool { return r == ',' || r == '|' }) {
		name, _, _ := strings.Cut(strings.TrimSpace(relation), " ")
		if name, _, _ = strings.Cut(name, ":"); name != "" {
			names = append(names, name)
		}
	}
	return names
}
