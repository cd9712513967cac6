package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackageReportRefuses(t *testing.T) {
	for name, lines := range map[string]PackageLines{
		"escape sequence": {"a\x1b[2J 1 all  deb"},
		"duplicate":       {"a 1 all  deb", "a 1 all  deb"},
		"missing field":   {"a 1 all"},
		"bomb":            {strings.Repeat("a", 2*maxPackageChanges)},
	} {
		_, err := lines.Report(nil).Apply(nil)
		require.Equal(t, CodeInvalid, CodeOf(err), name)
	}
	_, err := PackageLines{"a 2 all  deb"}.Report(PackageLines{"a 1 all  deb"}).Apply(nil)
	require.ErrorContains(t, err, "digest")
	_, err = PackageLines{strings.Repeat("a", maxPackageChanges+1)}.Report(nil).Apply(nil)
	require.ErrorContains(t, err, "more than 4194304 bytes")
}

func FuzzPackageReport(f *testing.F) {
	f.Add("bash,dash,xz", "bash,xz,zsh", PackageLines{"a 1 all  deb"}.Report(nil).Changes)
	list := func(names string) PackageLines {
		var all []Package
		for name := range strings.SplitSeq(names, ",") {
			all = append(all, Package{Kind: PackageDeb, Name: name, Version: "1"})
		}
		return NewPackageLines(all)
	}
	f.Fuzz(func(t *testing.T, before, after string, changes []byte) {
		got, err := list(after).Report(list(before)).Apply(list(before))
		require.NoError(t, err)
		require.True(t, slices.Equal(list(after), got))
		_, err = PackageReport{Digest: "wrong", Changes: changes}.Apply(got)
		require.Error(t, err)
	})
}

func TestTextCells(t *testing.T) {
	for cell, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", " \t=1": "  '=1", `a;"=1`: `a;"'=1`, "a\n=1": "a '=1",
		"a\x1b[2J\u009b\u202e": "a [2J  ", "\x7f=1": " '=1", " =1": " '=1", `"=1`: `"'=1`, "a;=1": "a;'=1",
		"1:3.0-1+deb12u1": "1:3.0-1+deb12u1", "ring=canary": "ring=canary", "": "",
	} {
		require.Equal(t, []string{want}, TextCells(cell))
	}
}
