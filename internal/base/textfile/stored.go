package textfile

import (
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Passphrases returns what to try for decryption: versions up to 0.3.0 encrypted with the bytes of the file, and
// "echo WORDS > FILE" in cmd.exe adds a space. Systems differ in whether they compose a letter and its accent.
func Passphrases(saved string) []string {
	typed := Passphrase(saved)
	forms := slices.Compact([]string{typed, saved})
	if trimmed := strings.TrimSpace(typed); trimmed != typed {
		forms = append(forms, trimmed)
	}
	for _, form := range []norm.Form{norm.NFC, norm.NFD} {
		if other := form.String(typed); other != typed {
			forms = append(forms, other)
		}
	}
	return slices.DeleteFunc(forms, func(p string) bool { return p == "" })
}
