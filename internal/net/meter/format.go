package meter

import "strconv"

// Format writes a number of bytes as data plans do, in powers of 1000: "1.25 GB".
func Format(bytes int64) string {
	value, unit := float64(bytes), "B"
	for _, larger := range []string{"kB", "MB", "GB", "TB", "PB"} {
		if value >= 999.5 {
			value, unit = value/1000, larger
		}
	}
	return strconv.FormatFloat(value, 'g', 3, 64) + " " + unit
}
