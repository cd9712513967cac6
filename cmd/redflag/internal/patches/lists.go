package patches

import (
	"fmt"
	"regexp"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// listItem matches a name or a pattern. A comma between brackets is part of the pattern.
var listItem = regexp.MustCompile(`(\[[^\]\s]*\]|[^,\s\pZ])+`)

// splitLists splits lists of packages at commas and spaces. It keeps a value without any name, because
// --only "$EMPTY" must not select all packages.
func splitLists(values []string) (names []string) {
	for _, value := range values {
		items := listItem.FindAllString(value, -1)
		if len(items) == 0 {
			items = []string{value}
		}
		names = append(names, items...)
	}
	return names
}

func warnUnmatched(cmd *cobra.Command, patterns []string) {
	for _, pattern := range patterns {
		cli.Warn(cmd, fmt.Sprintf("%.130q matches no package of these machines", pattern), "check the spelling with redflag packages; a pattern matches whole names, as in 'linux-image*'")
	}
}
