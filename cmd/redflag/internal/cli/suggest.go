package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// wordsFor has the words that people try in the place of a command.
var wordsFor = map[string]string{ //nolint:gosec // the names of commands
	"agents":               "machine host device client computer fleet list ls",
	"nodes":                "server cluster",
	"status":               "info overview summary check doctor",
	"keys init":            "init",
	"node install-service": "init server bootstrap",
	"token create":         "add enrol enroll join register",
	"agent enrol":          "enrol enroll join register",
	"patches":              "update upgrade cve security",
	"patches setup":        "policy policies schedule",
	"rollout create":       "deploy deployment install apply scan",
	"events":               "alert problem",
	"settings":             "config configure window",
	"operator":             "user account",
	"dashboard":            "ui web gui",
}

// UnknownAtRoot returns the error for a first word that is not a command.
func UnknownAtRoot(root *cobra.Command, word string) error {
	suggestion := ""
	if meant := commandsFor(root, strings.ToLower(word)); len(meant) > 0 {
		suggestion = ": did you mean redflag " + strings.Join(meant, " or redflag ") + "?"
	}
	return Usagef("unknown command %.40q for %q%s\n  next: redflag --help", word, root.Name(), suggestion)
}

// commandsFor returns the commands that a word may mean: as a word of other tools, as a subcommand without its
// group, or else as a typing mistake.
func commandsFor(root *cobra.Command, word string) (meant []string) {
	matches := func(name string) bool { return word == name || word == name+"s" }
	for path, words := range wordsFor {
		if slices.ContainsFunc(strings.Fields(words), matches) {
			meant = append(meant, path)
		}
	}
	if len(meant) > 0 {
		slices.Sort(meant)
		return meant
	}
	for _, group := range root.Commands() {
		if group.IsAvailableCommand() && matches(group.Name()) {
			return []string{group.Name()}
		}
		for _, sub := range group.Commands() {
			if sub.IsAvailableCommand() && matches(sub.Name()) {
				meant = append(meant, PathOf(sub))
			}
		}
	}
	if len(meant) > 0 {
		return meant
	}
	return root.SuggestionsFor(word)
}
