package api

import (
	"regexp"
	"strings"
)

// thousands is a number whose point or comma may be a decimal mark, or may separate thousands.
const thousands = `[1-9]\d{0,2}[.,]\d{3}`

var (
	commaThousands = regexp.MustCompile(`^[1-9]\d{0,2},\d{3}$`)
	// inThousands captures such a number at the start of a value, or of a rate in a schedule.
	inThousands = regexp.MustCompile(`(?:^|=)\s*(` + thousands + `)(?:[^\d.,]|$)`)
)

// numberForms lists how countries write numbers, and how each form becomes one that strconv reads.
var numberForms = []struct {
	form  *regexp.Regexp
	plain *strings.Replacer
}{
	{regexp.MustCompile(`^\d+,\d+$`), strings.NewReplacer(",", ".")},
	{regexp.MustCompile(`^[1-9]\d{0,2}((,\d{3}){2,}|(,\d{3})+\.\d+)$`), strings.NewReplacer(",", "")},
	{regexp.MustCompile(`^[1-9]\d{0,2}((\.\d{3}){2,}|(\.\d{3})+,\d+)$`), strings.NewReplacer(".", "", ",", ".")},
	{
		regexp.MustCompile(`^[1-9]\d{0,2}([ '’\x{a0}\x{202f}]\d{3})+([.,]\d+)?$`),
		strings.NewReplacer(" ", "", "'", "", "’", "", "\u00a0", "", "\u202f", "", ",", "."),
	},
}

// plainNumber returns a number with a decimal point and without groups: "1.5" for "1,5", and "1500" for "1 500".
// It leaves "1,500" as it is, which has two readings.
func plainNumber(number string) string {
	for _, f := range numberForms {
		if f.form.MatchString(number) && !commaThousands.MatchString(number) {
			return f.plain.Replace(number)
		}
	}
	return number
}

// readings returns both readings of a number that matches thousands: "1.5" and "1500" for "1,500".
func readings(number string) (fraction, whole string) {
	before, after := number[:len(number)-4], number[len(number)-3:]
	return strings.TrimSuffix(before+"."+strings.TrimRight(after, "0"), "."), before + after
}

// checkComma returns an error if number, which is part of value, has a comma with two readings.
func checkComma(what, value, number string) error {
	if !commaThousands.MatchString(number) {
		return nil
	}
	fraction, whole := readings(number)
	return ambiguous(what, value, strings.Replace(value, number, whole, 1), strings.Replace(value, number, fraction, 1))
}

// pointWarning returns a warning if value has a number such as 1.500, which is 1500 in many countries. Otherwise it returns "".
func pointWarning(name, value string) string {
	m := inThousands.FindStringSubmatch(value)
	if m == nil || strings.Contains(m[1], ",") { // checkComma refuses that
		return ""
	}
	fraction, whole := readings(m[1])
	return name + ": " + m[1] + " means " + fraction + ", because the point is a decimal point; write " + whole + " if you mean that"
}
