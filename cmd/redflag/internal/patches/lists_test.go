package patches

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListsSplitAtCommasAndSpaces(t *testing.T) {
	for _, list := range []string{"beta,gamma", "beta, gamma,", "beta gamma", "beta\u00a0gamma", "[beta, gamma]", "['beta,gamma']", "|\n  beta\n  gamma"} {
		p, err := readSaved(t, "when: daily\nexcept: "+list+"\nonly: "+list+"\nallow-remove: "+list)
		require.NoError(t, err, list)
		for _, got := range [][]string{p.Approval.Rule.Except, p.Approval.Rule.Only, p.Approval.Remove} {
			require.Equal(t, []string{"beta", "gamma"}, got, list)
		}
	}
	require.Equal(t, []string{"python[2,3]*", "g++"}, splitLists([]string{"python[2,3]*,g++"}))
	require.Equal(t, []string{""}, splitLists([]string{""}), "no pattern at all would select every package")
}
