package local

import "strings"

// isWithoutCode reads the answer of an agent up to 1.0.0, which has only the text. Such an agent still runs
// while a package replaces its binary.
func isWithoutCode(err, refusal error) bool {
	return err != nil && strings.Contains(err.Error(), refusal.Error())
}
