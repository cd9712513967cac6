package access

import (
	"regexp"
	"slices"
	"strings"

	"redflag/api"
)

var (
	// mailDomain matches the domain of an address, also in an ID such as anna_example.org-2.
	mailDomain = regexp.MustCompile(`@.*|_[^_@]+\.[^_@]+$`)
	// nameWord matches a word of a name. A number alone is none.
	nameWord = regexp.MustCompile(`\pL[\pL\pN]*`)
)

// namesakes guesses whether two operators are one person: their IDs, names or addresses share a word. People can choose
// these at some providers, so the guess must lead to a warning only.
func namesakes(a, b *api.Operator) bool {
	theirs := spellings(b)
	return slices.ContainsFunc(spellings(a), func(s string) bool { return slices.Contains(theirs, s) })
}

// spellings returns the words of an operator's names, and their usual contractions: annaberg and aberg for Anna Berg.
func spellings(op *api.Operator) (all []string) {
	for _, name := range []string{op.ID, op.Name, op.Email} {
		name = mailDomain.ReplaceAllString(strings.ToLower(name), "")
		words := nameWord.FindAllString(name, -1)
		all = append(append(all, name), words...)
		if len(words) > 1 {
			initial := string([]rune(words[0])[0])
			all = append(all, strings.Join(words, ""), initial+words[len(words)-1])
		}
	}
	// A name in another script leaves an ID of underscores, which says nothing.
	return slices.DeleteFunc(all, func(s string) bool { return strings.Trim(s, "_") == "" })
}
