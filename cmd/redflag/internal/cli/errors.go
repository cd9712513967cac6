package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"

	"redflag/api"
	"redflag/internal/base/secreturl"
)

// Exit codes, as the help topic exit-codes documents them.
const (
	ExitFailed   = 1 // the operation failed
	ExitUsage    = 2 // the command line or the configuration is wrong
	ExitNotFound = 3 // the named object does not exist
	ExitAuth     = 4 // the credential is missing, invalid or lacks the role
	ExitNoAnswer = 5 // no server answered, or the outcome is unknown
	ExitConflict = 6 // the object exists already, or its state does not allow the change
)

// usageError is a mistake on the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// WrongUsage marks an error as a mistake on the command line.
func WrongUsage(err error) error { return usageError{err} }

// Usagef is WrongUsage for a new error.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// silentError sets the exit code when the output already explains the failure.
type silentError struct{ code int }

func (e silentError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

// ExitWith returns an error that sets the exit code and prints nothing.
func ExitWith(code int) error { return silentError{code} }

var lineBreaks = regexp.MustCompile(`\n\s*`)

// Report prints an error with its next step.
func Report(w io.Writer, err error) {
	if _, ok := errors.AsType[silentError](err); ok {
		return
	}
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(w, "redflag: interrupted")
		return
	}
	if e, ok := errors.AsType[*api.Error](err); ok {
		withoutHint := strings.Replace(err.Error(), e.Error(), e.Message, 1)
		oneLine := lineBreaks.ReplaceAllString(withoutHint, "; ") // a node's answer can contain text from machines
		fmt.Fprintln(w, "redflag:", Plain(secreturl.Redact(oneLine)))
		if e.Hint != "" {
			fmt.Fprintln(w, "  next:", Plain(e.Hint))
		}
		return
	}
	for line := range strings.SplitSeq("redflag: "+err.Error(), "\n") {
		fmt.Fprintln(w, Plain(secreturl.Redact(line)))
	}
}

// ExitCode returns the exit code for an error.
func ExitCode(err error) int {
	if e, ok := errors.AsType[silentError](err); ok {
		return e.code
	}
	if _, ok := errors.AsType[usageError](err); ok {
		return ExitUsage
	}
	if errors.Is(err, fs.ErrNotExist) {
		return ExitNotFound
	}
	switch api.CodeOf(err) {
	case api.CodeInvalid:
		return ExitUsage
	case api.CodeNotFound:
		return ExitNotFound
	case api.CodeConflict:
		return ExitConflict
	case api.CodeUnauthenticated, api.CodeDenied:
		return ExitAuth
	case api.CodeUnavailable, api.CodeIndeterminate, api.CodeBehind, api.CodeRateLimited:
		return ExitNoAnswer
	default:
		return ExitFailed
	}
}
