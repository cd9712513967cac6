package api

import (
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Duration is a time.Duration with the text form "1m30s". Nodes of all versions decode the same
// signed requests, so that form is fixed; ParseDuration reads what people type.
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return fmt.Errorf("duration %q: want a number with a unit, such as 30s or 5m", b)
	}
	*d = Duration(v)
	return nil
}

// String implements fmt.Stringer.
func (d Duration) String() string { return time.Duration(d).String() }

// Rate is a bandwidth in bits per second on the wire; zero means unlimited. Its
// text form uses decimal units: "8mbit", "unlimited".
type Rate int64

// Unlimited means that there is no cap.
const Unlimited Rate = 0

var rateUnits = []struct {
	suffix string
	factor float64
}{
	{"gbit", 1e9}, {"mbit", 1e6}, {"kbit", 1e3}, {"bit", 1},
}

// prefixes maps each unit prefix, in lower case, to its factor.
var prefixes = map[string]float64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// quantity is a number with a unit: "1.5 MiB/s" has the prefix "mi" and the unit "B/s".
type quantity struct {
	number, prefix, unit string
	value                float64 // number times prefix; negative if there is no valid number
}

// longPrefix captures the first letter of a prefix that is written out.
var longPrefix = regexp.MustCompile(`(?i)^(?:(k)ilo|(m)ega|(g)iga|(t)era)(b(?:it|yte))`)

func parseQuantity(s string) quantity {
	end := strings.LastIndexAny(s, "0123456789.") + 1
	q := quantity{number: strings.TrimSpace(s[:end]), unit: strings.TrimSpace(s[end:]), value: -1}
	q.number, q.unit = plainNumber(q.number), longPrefix.ReplaceAllString(q.unit, "$1$2$3$4$5")
	for n := min(2, len(q.unit)); n > 0; n-- {
		if prefix := strings.ToLower(q.unit[:n]); prefixes[prefix] > 0 {
			q.prefix, q.unit = prefix, q.unit[n:]
			break
		}
	}
	if v, err := strconv.ParseFloat(q.number, 64); err == nil {
		q.value = v * prefixes[q.prefix]
	}
	return q
}

// ambiguous returns the error for a value that can be read in two ways.
func ambiguous(what, value, one, other string) error {
	return fmt.Errorf("%s %.40q has two readings: write %.200s, or %.200s", what, value, one, other)
}

// ParseRate reads bits ("8mbit", "8 Mbit/s", "8Mbps"), bytes ("1 MB/s", "512KiB/s") or
// "unlimited". It refuses values that could mean either, such as "8M" or "8mbps" (which tc reads as bytes).
func ParseRate(s string) (Rate, error) {
	switch cutPerSecond(strings.ToLower(strings.TrimSpace(s))) {
	case "unlimited", "no limit", "0":
		return Unlimited, nil
	case "none", "off":
		return 0, ambiguous("rate", s, "unlimited for no limit", "64kbit for little traffic")
	}
	q := parseQuantity(s)
	if err := checkComma("rate", s, q.number); err != nil {
		return 0, err
	}
	q.unit = strings.Replace(q.unit, "/sec", "/s", 1)
	var bits float64
	switch unit := cutPerSecond(strings.ToLower(q.unit)); {
	case unit == "bit" || unit == "bits":
		bits = q.value
	case unit == "byte" || unit == "bytes" || q.unit == "B/s" || q.unit == "Bps":
		bits = 8 * q.value
	case q.unit == "bps" && !strings.ContainsAny(s, "mgt"), q.unit == "b/s" && !strings.ContainsAny(s, "kmgt"):
		bits = q.value // the prefix is not in lower case, so the lower-case b is deliberate
	case (unit == "" || unit == "b") && q.prefix != "" && q.value > 0:
		prefix := strings.ToUpper(q.prefix[:1]) + q.prefix[1:]
		return 0, ambiguous("rate", s, q.number+q.prefix+"bit for bits", q.number+prefix+"B/s for bytes")
	}
	if bits < 1 || bits > 1e15 {
		return 0, fmt.Errorf("rate %.40q: want a number with a unit, such as 8mbit or 1MB/s, or unlimited", s)
	}
	return Rate(math.Round(bits)), nil
}

func cutPerSecond(s string) string { return strings.TrimSuffix(strings.TrimSuffix(s, "/s"), "ps") }

// BytesPerSecond returns the rate in bytes per second, or +Inf if it is unlimited.
func (r Rate) BytesPerSecond() float64 {
	if r <= 0 {
		return math.Inf(1)
	}
	return float64(r) / 8
}

// String implements fmt.Stringer.
func (r Rate) String() string {
	if r <= 0 {
		return "unlimited"
	}
	for _, u := range rateUnits {
		if float64(r) >= u.factor {
			return strconv.FormatFloat(float64(r)/u.factor, 'f', -1, 64) + u.suffix
		}
	}
	return "unlimited"
}

// MarshalText implements encoding.TextMarshaler.
func (r Rate) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rate) UnmarshalText(b []byte) error {
	v, err := ParseRate(string(b))
	if err != nil {
		return err
	}
	*r = v
	return nil
}

// Lower returns the lower of two caps.
func (r Rate) Lower(o Rate) Rate {
	if r <= 0 || (o > 0 && o < r) {
		return o
	}
	return r
}

// Bytes is a size in bytes. It is read as a number or as text with a unit
// ("512MiB"), and written as a number.
type Bytes int64

var byteUnits = []struct {
	suffix string
	factor float64
}{
	{"tib", 1 << 40}, {"gib", 1 << 30}, {"mib", 1 << 20}, {"kib", 1 << 10}, {"b", 1},
}

// ParseBytes reads "512MiB", "2GB" (a power of 1000), "1,5 GB" or a plain number of bytes. It refuses
// "2G", which could mean GB or GiB, and "1,500 MB".
func ParseBytes(s string) (Bytes, error) {
	q := parseQuantity(s)
	if err := checkComma("size", s, q.number); err != nil {
		return 0, err
	}
	if q.value < 0 || q.value > 1<<60 || !slices.Contains([]string{"", "b", "byte", "bytes"}, strings.ToLower(q.unit)) {
		return 0, fmt.Errorf("size %.40q: want a number with MB, GB, MiB or GiB, such as 1.5GB or 512MiB", s)
	}
	if len(q.prefix) == 1 && q.unit == "" {
		size := q.number + strings.ToUpper(q.prefix)
		return 0, ambiguous("size", s, size+"iB for powers of 1024", size+"B for powers of 1000")
	}
	return Bytes(math.Round(q.value)), nil
}

// perMonth matches the end of "2GB/month".
var perMonth = regexp.MustCompile(`(?i)\s*(/|\sper\s|\sa\s)\s*month\s*$`)

// parseDataCap is ParseBytes for SettingSiteMonthlyLimit, where 0 means that there is no limit.
func parseDataCap(s string) (Bytes, error) {
	switch strings.ToLower(strings.TrimSpace(s)) {
	case "unlimited", "no limit", "none", "off":
		return 0, nil
	}
	return ParseBytes(perMonth.ReplaceAllString(s, ""))
}

// UnmarshalJSON accepts a number, or text with a unit.
func (b *Bytes) UnmarshalJSON(p []byte) error {
	var s string
	if len(p) > 0 && p[0] != '"' {
		s = string(p)
	} else if err := json.Unmarshal(p, &s); err != nil {
		return err
	}
	v, err := ParseBytes(s)
	if err != nil {
		return err
	}
	*b = v
	return nil
}

// String implements fmt.Stringer.
func (b Bytes) String() string {
	for _, u := range byteUnits[:len(byteUnits)-1] {
		if float64(b) >= u.factor {
			return strconv.FormatFloat(float64(b)/u.factor, 'f', 1, 64) + " " +
				strings.ToUpper(u.suffix[:1]) + "iB"
		}
	}
	return strconv.FormatInt(int64(b), 10) + " B"
}

func percent(n int) string { return strconv.Itoa(n) + " %" }

// ParseBool reads true, yes, on or enabled, and false, no, off or disabled, in any case.
func ParseBool(s string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(s)) {
	case "true", "t", "1", "yes", "y", "on", "enable", "enabled":
		return true, nil
	case "false", "f", "0", "no", "n", "off", "disable", "disabled":
		return false, nil
	}
	return false, fmt.Errorf("%.40q is neither true nor false", s)
}

// ParsePercent reads a whole percentage: "95", "95%" or "95 %".
func ParsePercent(s string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(s), "%")))
	if err == nil {
		return n, nil
	}
	if share, err := strconv.ParseFloat(plainNumber(strings.TrimSpace(s)), 64); err == nil && share >= 0.01 && share < 1 {
		return 0, fmt.Errorf("%.40q is not a whole percentage: for that share of all, write %.0f%%", s, 100*share)
	}
	return 0, fmt.Errorf("%.40q is not a whole percentage, such as 5 or 5%%", s)
}
