package daemon

import (
	"errors"
	"os"
	"regexp"

	"redflag/internal/base/durable"
)

// tokenLine matches the line of an environment file that sets the enrolment token.
var tokenLine = regexp.MustCompile(`(?m)^[ \t]*REDFLAG_TOKEN=.*\n?`)

// removeToken takes the token out of the service's environment file, to which version 1.1.0 wrote it. With a token
// the service would refuse to create a cluster.
func removeToken(file string) error {
	env, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !tokenLine.Match(env) {
		return err
	}
	return durable.Rewrite(file, tokenLine.ReplaceAll(env, nil))
}
