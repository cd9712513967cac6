package configfile

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"redflag/internal/base/textfile"
)

var assignment = regexp.MustCompile(`^(\w+)\s*=\s*(?:"(.*)"|'(.*)'|(.*))$`)

// Env returns the lines NAME=VALUE of a file, or none if it does not exist. It removes quotes around a value
// and expands nothing, so passwords and Windows paths need no escapes.
func Env(path string) (env []string, err error) {
	b, err := textfile.Read(path, textfile.MaxSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i, line := range strings.Split(string(b), "\n") {
		line = strings.TrimSpace(line)
		switch m := assignment.FindStringSubmatch(line); {
		case line == "" || line[0] == '#':
		case len(line) > maxValue:
			return nil, fmt.Errorf("%s:%d: the line is longer than %d bytes", path, i+1, maxValue)
		case m == nil:
			return nil, fmt.Errorf("%s:%d: write NAME=VALUE", path, i+1)
		default:
			env = append(env, m[1]+"="+m[2]+m[3]+m[4])
		}
	}
	return env, nil
}
