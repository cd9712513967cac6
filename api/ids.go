package api

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxIDLength is the largest length of an id or name that an operator or a machine
// chooses, in bytes.
const MaxIDLength = 128

// ValidID reports whether s can be the name of an agent, a node, an artifact or a
// version: 1 to MaxIDLength bytes of letters, digits, '.', '_', '+' and '-', not
// starting with '.' or '-'. Such a name is safe in a file path and in a URL.
func ValidID(s string) bool {
	if s == "" || len(s) > MaxIDLength || s[0] == '.' || s[0] == '-' {
		return false
	}
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		case c == '.', c == '_', c == '+', c == '-':
		default:
			return false
		}
	}
	return true
}

// CheckID returns a CodeInvalid error if s is not a ValidID. The error calls it
// what.
func CheckID(what, s string) error {
	if ValidID(s) {
		return nil
	}
	hint := fmt.Sprintf("use 1 to %d of the letters a to z and A to Z, digits, '.', '_', '+' or '-', starting with a letter or digit", MaxIDLength)
	if len(s) > MaxIDLength {
		s = s[:MaxIDLength] + "…"
	} else if spelled := spellID(s); ValidID(spelled) {
		hint = "write " + spelled + ": a name has only the letters a to z and A to Z, digits, '.', '_', '+' and '-'"
	}
	return Errorf(CodeInvalid, "%s %q is not a valid name", what, s).WithHint("%s", hint)
}

// plainLetters lists, for each spelling, the letters in lower case that it stands for.
var plainLetters = map[string]string{
	"ae": "äæ", "oe": "öøœ", "ue": "ü", "ss": "ß", "th": "þ",
	"a": "àáâãåāăą", "c": "çćč", "d": "ðďđ", "e": "èéêëēėęě", "g": "ğģ", "i": "ìíîïīįı", "k": "ķ", "l": "łľĺļ", "n": "ñńňņ",
	"o": "òóôõōő", "r": "řŕ", "s": "śšşș", "t": "ťţț", "u": "ùúûūůűų", "y": "ýÿ", "z": "źżž",
}

// spellID proposes a name for s: "Muenchen" for "München", and "Main-Street-12" for "Main Street 12". Letters
// of other scripts stay, so the result may not be valid either.
func spellID(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '\'' || r == '’' || unicode.Is(unicode.Mn, r):
		case unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("._+", r):
			b.WriteString(spellLetter(r))
		default:
			b.WriteByte(' ')
		}
	}
	return strings.TrimLeft(strings.Join(strings.Fields(b.String()), "-"), ".-")
}

func spellLetter(r rune) string {
	for plain, letters := range plainLetters {
		switch {
		case strings.ContainsRune(letters, r):
			return plain
		case strings.ContainsRune(letters, unicode.ToLower(r)):
			return strings.ToUpper(plain[:1]) + plain[1:]
		}
	}
	return string(r)
}

// CommandID returns the id of an agent's command in a rollout. The state does not
// store commands that have not started, so their ids are derived.
func CommandID(rolloutID, agentID string) string { return rolloutID + ":" + agentID }

// TryID returns the id of a retry of that command. Try 1 is the command itself,
// with its CommandID.
func TryID(rolloutID, agentID string, try int) string {
	if try <= 1 {
		return CommandID(rolloutID, agentID)
	}
	return CommandID(rolloutID, agentID) + ":" + strconv.Itoa(try)
}

// MaxTries is the largest number of automatic tries of a command.
const MaxTries = 20

// MaxCommandID is the largest length of a command id, in bytes.
const MaxCommandID = 2*MaxIDLength + 4

// SplitCommandID returns the rollout and the agent of a command id, for any try.
func SplitCommandID(id string) (rolloutID, agentID string, ok bool) {
	rolloutID, agentID, _, ok = SplitTryID(id)
	return rolloutID, agentID, ok
}

// SplitTryID is the inverse of TryID.
func SplitTryID(id string) (rolloutID, agentID string, try int, ok bool) {
	rolloutID, rest, ok := strings.Cut(id, ":")
	agentID, n, repeated := strings.Cut(rest, ":")
	try = 1
	if repeated {
		var err error
		try, err = strconv.Atoi(n)
		ok = ok && err == nil && try > 1 && TryID(rolloutID, agentID, try) == id
	}
	return rolloutID, agentID, try, ok && ValidID(rolloutID) && ValidID(agentID)
}

// maxFileName is what file systems allow, in bytes.
const maxFileName = 255

// ValidFileName reports whether s can name a payload on the disk of every system:
// printable text, also with spaces and umlauts, that neither starts with a dot nor holds
// what separates directories or what Windows forbids.
func ValidFileName(s string) bool {
	return ValidID(s) || s != "" && len(s) <= maxFileName && utf8.ValidString(s) && s[0] != '.' && s[0] != '-' &&
		strings.TrimRight(s, ". ") == s && !strings.ContainsAny(s, `/\<>:"|?*`) &&
		!strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}
