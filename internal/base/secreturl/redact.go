package secreturl

import (
	"regexp"
	"strings"
)

// inText matches an address in a text from the end of its scheme on.
var inText = regexp.MustCompile(`://(?:\\.|[^\s"])+`)

// Redact removes the user, the password and the query from each address in a text, such as the output
// of another program. It also accepts malformed addresses.
func Redact(text string) string {
	if text = withoutSecretPaths(text); !strings.Contains(text, "://") {
		return text
	}
	return inText.ReplaceAllStringFunc(text, func(match string) string {
		address := strings.TrimRight(match, `'.,:;)]>`) // punctuation of the sentence
		parts := strings.Split(address, "://")          // a list may have no spaces
		for i, part := range parts {
			public, _, query := strings.Cut(withoutUser(part), "?")
			if parts[i] = public; query {
				parts = parts[:i+1]
				break
			}
		}
		return strings.Join(parts, "://") + match[len(address):]
	})
}

// hostPort matches a well-formed host with an optional port, or nothing.
var hostPort = regexp.MustCompile(`^(\[[^\]]*\]|[^:]*)(:\d+)?$`)

// withoutUser removes the user and the password from what follows a scheme.
func withoutUser(rest string) string {
	end := strings.IndexAny(rest+"/", "/?")
	host := strings.LastIndex(rest[:end], "@") + 1
	if !hostPort.MatchString(rest[host:end]) { // the password has an unescaped / or ?
		host = strings.LastIndex(rest, "@") + 1
	}
	return rest[host:]
}

// Error returns err with a message that has passed through Redact, or nil. The errors of net/http quote the
// user and the query of a request, and those of net/url the password too.
func Error(err error) error {
	if err == nil || Redact(err.Error()) == err.Error() {
		return err
	}
	return redactedError{err}
}

type redactedError struct{ cause error }

// Error implements error.
func (e redactedError) Error() string { return Redact(e.cause.Error()) }

// Unwrap returns the original error, for errors.Is and errors.As.
func (e redactedError) Unwrap() error { return e.cause }
