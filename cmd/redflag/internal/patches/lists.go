package patches

import "regexp"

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
