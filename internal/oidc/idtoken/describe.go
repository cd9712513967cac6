package idtoken

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The limits of a description, in characters. Each claim has its own, so that hundreds of groups hide no other claim.
const (
	maxShownClaim  = 1000
	maxDescription = 6000
)

// plumbing lists the claims that say nothing about the holder.
var plumbing = []string{"at_hash", "c_hash", "exp", "iat", "jti", "nbf", "nonce", "s_hash"}

// Describe returns the claims for an admin who writes a rule: first the wanted ones, even if they are missing, then all others.
func (t *Token) Describe(wanted []string) string {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(t.claims)), func(name string) bool {
		return slices.Contains(wanted, name) || slices.Contains(plumbing, name)
	})
	var shown []string
	for _, name := range slices.Concat(wanted, others) {
		shown = append(shown, shorten(name+"="+t.show(name), maxShownClaim))
	}
	return shorten(strings.Join(shown, " "), maxDescription)
}

func (t *Token) show(claim string) string {
	if values := t.Values(claim); len(values) > 0 {
		return strings.Join(values, ",")
	}
	if t.claims[claim] == nil {
		return "(missing)"
	}
	text, _ := json.Marshal(t.claims[claim]) // it was read from JSON
	return string(text)
}

// shorten cuts text to limit characters. The replicated state uses the result, so it does not depend on package text.
func shorten(text string, limit int) string {
	if short := fmt.Sprintf("%.*s", limit, text); short != text {
		return short + "…"
	}
	return text
}
