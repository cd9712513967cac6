package deltaproto

import (
	"time"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
)

const (
	// compactGain is about how many bytes the smallest form of a package saves over Quick for each further second of
	// the usual processor. A link that carries more in that second is quicker with Quick.
	compactGain = 200_000
	// compactTime is about how much longer the second format takes for each MB of a payload. It applies at
	// 4 MB/s to a program that has changed throughout, which is where it saves most.
	compactTime = 250 * time.Millisecond
	// usualSpread is the factor by which measurements of one processor may differ.
	usualSpread = 2.0
	// mostWithoutZstd is the memory in bytes beyond which only images that zstd has compressed are opened.
	mostWithoutZstd = 1 << 30
)

// Choice has the facts by which a machine chooses between a delta and the whole file, and among the forms of a
// delta. Agents decide with it, and nodes use it to predict the price of a rollout.
type Choice struct {
	Mode    string  // api.SettingAgentDeltas
	Metered bool    // the link is metered, the site has an allowance, or a node fetches for it on demand
	Speed   float64 // of the link, in bytes per second

	// The rest matters only for the form.
	Memory   int64   // the bytes that the machine can spare
	Zstd     bool    // the machine has that program
	Slowness float64 // how many times as long as the usual one its processor takes; 0 if not known
}

// MeasuresLink reports whether a machine may download a package of a size whole, in order to measure its link. A smaller one
// says nothing about the link, and a larger one costs too much.
func MeasuresLink(size int64) bool { return 1<<20 <= size && size <= 8<<20 }

// ExpectedSaving returns the bytes that a delta to a file usually saves.
func ExpectedSaving(size int64) int64 { return size * 85 / 100 }

// Pays reports whether the machine should rebuild a file of size bytes in order to save some of them. The rebuild takes
// perMB for each MB of the file.
func (c Choice) Pays(size, saving int64, perMB time.Duration) bool {
	if c.Mode == api.DeltasNever {
		return false
	}
	return c.CountsBytes() || float64(saving) >= c.Speed*perMB.Seconds()*float64(size)/1e6
}

// Form returns the form in which the machine requests the deltas of packages.
func (c Choice) Form() Form {
	const size = 1e6 // any will do
	if !c.Pays(size, ExpectedSaving(size), rebuild.TimeWithProgram) {
		c.Speed = 0 // it requests none until it takes its link for slow, as after a restart
	}
	if !c.compactPays(compactGain, time.Second) {
		return Quick
	}
	if !c.Zstd {
		return CompactWithin(min(c.Memory, mostWithoutZstd))
	}
	return CompactWithin(c.Memory)
}

// PrefersCompact reports whether the machine should get a payload of size bytes by its compact delta, which is saving
// bytes shorter than the quick one.
func (c Choice) PrefersCompact(size, saving int64) bool {
	return saving > 0 && c.compactPays(saving, time.Duration(float64(compactTime)*float64(size)/1e6))
}

// compactPays reports whether the second format is possible, and its saving worth some time of the usual processor.
func (c Choice) compactPays(saving int64, work time.Duration) bool {
	if c.Memory < rebuild.OwnMemory {
		return false
	}
	seconds := work.Seconds()
	unusual := c.Slowness > usualSpread || c.Slowness > 0 && c.Slowness < 1/usualSpread
	if unusual {
		seconds *= c.Slowness
	}
	return c.CountsBytes() || float64(saving) >= c.Speed*seconds
}

// CountsBytes reports whether the machine saves bytes even if that takes longer.
func (c Choice) CountsBytes() bool { return c.Mode == api.DeltasAlways || c.Metered }
