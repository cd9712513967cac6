package system

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
)

// maxText bounds the length of each text, in bytes.
const maxText = 128

// Facts describes the machine's operating system.
func (s *System) Facts() api.OSFacts {
	f := s.nativeFacts()
	if release := s.release(); release != nil {
		if id := release["ID"]; id != "" {
			f.ID = clip(id)
		}
		f.Version, f.Name = clip(release["VERSION_ID"]), clip(release["PRETTY_NAME"])
		f.Codename = clip(baseCodename(release))
	}
	return f
}

// SupportEnd returns the first day on which the release is not supported, or zero if it names none.
func (s *System) SupportEnd() time.Time {
	end, _ := time.Parse(time.DateOnly, s.release()["SUPPORT_END"])
	return end
}

// Codename returns the name of the release of Debian or Ubuntu that the machine has or is derived from, or "".
func (s *System) Codename() string {
	release := s.release()
	return cmp.Or(release["UBUNTU_CODENAME"], release["DEBIAN_CODENAME"], release["VERSION_CODENAME"])
}

// baseCodename is Codename without the names that derived distributions give to their own releases. Testing and
// unstable have none: they carry the name of the next release, whichever sources they follow.
func baseCodename(release map[string]string) string {
	name := cmp.Or(release["UBUNTU_CODENAME"], release["DEBIAN_CODENAME"])
	original := slices.Contains([]string{"debian", "raspbian", "ubuntu"}, release["ID"])
	if original && release["VERSION_ID"] != "" {
		return cmp.Or(name, release["VERSION_CODENAME"])
	}
	return name
}

// release returns the machine's os-release, or nil if it has none.
func (s *System) release() map[string]string {
	for _, path := range []string{"etc/os-release", "usr/lib/os-release"} {
		if text, ok := s.Fact(path); ok {
			return parseRelease(text)
		}
	}
	return nil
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
