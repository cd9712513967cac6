package telemetry

import (
	"bytes"
	"encoding/json"
	"io"
	"regexp"

	"redflag/internal/base/secreturl"
)

// redactor removes the secret parts of URLs from log lines. Errors of libraries and the output of other
// programs quote URLs that never were a secreturl.URL.
type redactor struct{ to io.Writer }

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// Write implements io.Writer for whole lines.
func (r redactor) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("://")) {
		return r.to.Write(line)
	}
	_, err := r.to.Write(jsonString.ReplaceAllFunc(line, func(quoted []byte) []byte {
		var s string
		if json.Unmarshal(quoted, &s) == nil {
			quoted, _ = json.Marshal(secreturl.Redact(s)) // every string can be encoded
		}
		return quoted
	}))
	return len(line), err
}
