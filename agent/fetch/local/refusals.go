package local

import (
	"errors"
	"strings"

	"redflag/api"
	"redflag/p2p/contentstore"
)

// refusals are the errors on which a caller acts, by their code on the local socket.
var refusals = map[api.Code]error{
	"held":    contentstore.ErrHeld,
	"no_room": contentstore.ErrNoRoom,
}

// RefusalCode returns the code with which the agent sends err, or "" if callers need not tell it from other errors.
func RefusalCode(err error) api.Code {
	for code, refusal := range refusals {
		if errors.Is(err, refusal) {
			return code
		}
	}
	return ""
}

// is reports whether the agent has answered with one of refusals.
func is(err, refusal error) bool {
	return errors.Is(refusals[api.CodeOf(err)], refusal)
}

// IsHeld reports whether an error of Get forbids the caller to fetch the file from its origin.
func IsHeld(err error) bool { return is(err, contentstore.ErrHeld) }

// NodesLack reports whether an error says that a node has refused a file, or has looked for it at its source and at all other
// nodes. Any other error may pass.
func NodesLack(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeDenied || code == api.CodeNotFound || code == api.CodeInvalid
}

// WhyHeld returns the first part of the agent's reason for such an error, or "" if text has none. text may be the
// output of a package manager, which passes on no codes. The rest of the reason is about commands that wait.
func WhyHeld(text string) string {
	_, reason, _ := strings.Cut(text, contentstore.ErrHeld.Error()+": ")
	reason, _, _ = strings.Cut(reason, "\n")
	reason, _, _ = strings.Cut(reason, ": ")
	if reason == "" && strings.Contains(text, contentstore.ErrHeld.Error()) {
		return contentstore.ErrHeld.Error()
	}
	return reason
}
