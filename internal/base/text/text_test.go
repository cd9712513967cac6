package text

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSimilar(t *testing.T) {
	for typo, want := range map[string]string{
		"tset": "test", "tes": "test", "tesst": "test", "rest": "test", "test": "", "us-2": "", "us-10": "", "eu-east": "", "shop": "", "ue": "eu", "us": "", "eu-wset": "eu-west",
	} {
		require.Equal(t, want, Similar(typo, []string{"test", "us-1", "eu-west", "eu"}), typo)
	}
}

func TestTextFromAnotherMachine(t *testing.T) {
	require.Equal(t, "Gr", Head("Grüße", 3), "no half character")
	require.Equal(t, "Grüße", Head("Grü\xffße", 100))
	require.Equal(t, "E:  [2J  ok", Printable("E: \x1b[2J\r\nok"))
	require.Equal(t, "E: failed next", OneLine("E: failed\r\nnext\n"))
}

func TestSome(t *testing.T) {
	names := []string{"a", "b", "c"}
	require.Equal(t, "a, b, c", Some(names, 3, 3))
	require.Equal(t, "a, b and 1 more", Some(names, 3, 2))
	require.Equal(t, "a, b, c and 7 more", Some(names, 10, 5))
}

func TestClip(t *testing.T) {
	require.Equal(t, "abcd", Clip("abcd", 4))
	require.Equal(t, "abc…", Clip("abcde", 4))
	require.Equal(t, "ab…", Clip("ab€d", 4), "half a character is dropped")
	require.Equal(t, "a\uFFFD", Clip("a\xff", 4))
}

func TestUncountedListClaimsNoNumber(t *testing.T) {
	require.Equal(t, "a, b", Some([]string{"a", "b"}, Uncounted, 2))
	require.Equal(t, "a, b and others", Some([]string{"a", "b", "c"}, Uncounted, 2))
}
