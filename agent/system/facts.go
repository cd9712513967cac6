package system

import (
	"strings"

	"redflag/api"
	"redflag/internal/text"
)

// maxText bounds the length of each text, in bytes.
const maxText = 128

// Facts describes the machine's operating system.
func (s *System) Facts() api.OSFacts {
	f := s.nativeFacts()
	for _, path := range []string{"etc/os-release", "usr/lib/os-release"} {
		if text, ok := s.Fact(path); ok {
			release := parseRelease(text)
			if id := release["ID"]; id != "" {
				f.ID = clip(id)
			}
			f.Version, f.Name = clip(release["VERSION_ID"]), clip(release["PRETTY_NAME"])
			break
		}
	}
	return f
}

// parseRelease reads the assignments of an os-release file, see os-release(5).
func parseRelease(text string) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if !ok || strings.HasPrefix(key, "#") {
			continue
		}
		if q := value[:min(1, len(value))]; (q == `"` || q == "'") && len(value) >= 2 && strings.HasSuffix(value, q) {
			value = value[1 : len(value)-1]
			if q == `"` {
				value = unescape.Replace(value)
			}
		}
		out[key] = value
	}
	return out
}

var unescape = strings.NewReplacer(`\"`, `"`, `\$`, `$`, `\\`, `\`, "\\`", "`")

// clip truncates s to maxText bytes of valid UTF-8 on one line.
func clip(s string) string {
	return text.Head(text.OneLine(strings.ToValidUTF8(s, "")), maxText)
}
