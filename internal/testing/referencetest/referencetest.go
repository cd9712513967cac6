// Package referencetest keeps the pages of docs/reference equal to the code. A test beside each list
// renders its page and calls Check, and make reference runs these tests to write the pages.
//
// It must never write a page unless REDFLAG_REFERENCE is set.
package referencetest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const notice = "<!-- make reference writes this page from the code. Do not edit it. -->\n"

// Check fails unless the file at path has the text of page. Under make reference it writes the file.
func Check(tb testing.TB, path, page string) {
	tb.Helper()
	page = notice + page
	if os.Getenv("REDFLAG_REFERENCE") != "" {
		require.NoError(tb, os.WriteFile(path, []byte(page), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(tb, err)
	if string(have) != page {
		require.Equal(tb, strings.Split(page, "\n"), strings.Split(string(have), "\n"), "%s is out of date: run make reference", path)
	}
}

var markup = strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`)

// Row returns a row of a Markdown table.
func Row(cells ...string) string {
	var row strings.Builder
	for _, cell := range cells {
		row.WriteString("| " + markup.Replace(cell) + " ")
	}
	return row.String() + "|\n"
}

// Header returns the first two lines of a Markdown table.
func Header(titles ...string) string {
	return Row(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
}

// Code formats text as code, unless it is empty.
func Code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}
