package text

import "slices"

// Similar returns the known name that differs from name by one typo, or "". A typo is a missing, extra
// or wrong letter, or two swapped letters. Names that differ by a digit, such as
// kiosk-1 and kiosk-2, are not similar.
func Similar(name string, known []string) string {
	for _, k := range slices.Sorted(slices.Values(known)) {
		if k != name && mistyped(name, k) {
			return k
		}
	}
	return ""
}

func mistyped(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	digit := func(s string) bool { return i < len(s) && s[i] >= '0' && s[i] <= '9' }
	switch {
	case len(b) == len(a) && i+1 < len(a) && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]:
		return true
	case len(b)-len(a) > 1 || len(b) < 3:
		return false
	case len(b) > len(a):
		return a[i:] == b[i+1:] && !digit(b)
	default:
		return i < len(a) && a[i+1:] == b[i+1:] && !digit(a) && !digit(b)
	}
}
