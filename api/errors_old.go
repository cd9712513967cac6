package api

import (
	"regexp"
	"strings"
)

var (
	oldUnknownRoute   = regexp.MustCompile(`there is no [A-Z]+ /\S* here`)
	oldUnknownSetting = regexp.MustCompile(`setting ".*" is not known`)
	oldUnknownField   = regexp.MustCompile(`json: unknown field "(\w{1,64})"$`)
)

// reasonOfText returns the reason of an error from a version up to 1.1.0, which has only a code and a text.
// The texts here are those of the released versions: do not reword them together with today's messages.
func reasonOfText(code Code, text string) Reason {
	switch {
	case strings.Contains(text, "no node answers"):
		return ReasonNoLink
	case strings.Contains(text, "no room for content in the mirror"):
		return ReasonNoRoom
	case code == CodeConflict && strings.Contains(text, "is the name of a node"):
		return ReasonNameOfNode
	case code == CodeNotFound && oldUnknownRoute.MatchString(text):
		return ReasonUnknownRoute
	case code == CodeInvalid && oldUnknownSetting.MatchString(text):
		return ReasonUnknownSetting
	}
	return ""
}

// refusedField returns the name of the JSON field that a node of an earlier version has refused because it does not
// know the field. It returns "" for any other error.
func refusedField(e *Error) string {
	named := oldUnknownField.FindStringSubmatch(e.Message)
	if e.Code != CodeInvalid || named == nil {
		return ""
	}
	return named[1]
}
