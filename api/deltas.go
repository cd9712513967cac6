package api

import (
	"fmt"
	"strings"
)

// The values of SettingAgentDeltas.
const (
	DeltasAuto   = "auto"
	DeltasAlways = "always"
	DeltasNever  = "never"
)

func checkDeltas(value string) error {
	if value != DeltasAuto && value != DeltasAlways && value != DeltasNever {
		return Errorf(CodeInvalid, "%.20q is not auto, always or never", value)
	}
	return nil
}

// NoDelta counts the packages and layers that machines fetched whole instead of a delta, by reason.
type NoDelta struct {
	// Off counts those of machines where SettingAgentDeltas is DeltasNever.
	Off int64 `json:"off,omitempty" cbor:"1,keyasint,omitempty"`
	// FastLink counts those that were quicker to download than to rebuild.
	FastLink int64 `json:"fast_link,omitempty" cbor:"2,keyasint,omitempty"`
	// NoBase counts those whose earlier version the nodes lack, or that is missing or changed on the machine.
	NoBase int64 `json:"no_base,omitempty" cbor:"3,keyasint,omitempty"`
	// NoGain counts those whose delta is too large.
	NoGain int64 `json:"no_gain,omitempty" cbor:"4,keyasint,omitempty"`
	// Unable counts those for which the machine lacked a program, memory, disk space or time.
	Unable int64 `json:"unable,omitempty" cbor:"5,keyasint,omitempty"`
	// Failed counts those whose delta did not arrive, or has not given the file on some machine.
	Failed int64 `json:"failed,omitempty" cbor:"6,keyasint,omitempty"`
	// Compressor counts those that the machine cannot compress to the same bytes again.
	Compressor int64 `json:"compressor,omitempty" cbor:"7,keyasint,omitempty"`
}

// All returns the addresses of the counts, in the order of the fields.
func (n *NoDelta) All() []*int64 {
	return []*int64{&n.Off, &n.FastLink, &n.NoBase, &n.NoGain, &n.Unable, &n.Failed, &n.Compressor}
}

func (n *NoDelta) add(other NoDelta, sign int64) {
	for i, count := range other.All() {
		*n.All()[i] += sign * *count
	}
}

// String lists the reasons with their counts; "" for none.
func (n NoDelta) String() string {
	reasons := [...]string{
		"agent.deltas is never", "the link is quicker", "the earlier version is missing or changed", "too much has changed",
		"the machine has no xz or zstd, or too little memory, disk space or time", "a delta failed", "the compression cannot be reproduced",
	}
	var list []string
	for i, count := range n.All() {
		if *count != 0 {
			list = append(list, fmt.Sprintf("%s (%d)", reasons[i], *count))
		}
	}
	return strings.Join(list, "; ")
}

// DeltaForecast says what a machine of a region fetches for the packages of a patch set, if it needs all of them
// and uses deltas. Where machines have different earlier versions, the largest delta counts; an earlier
// version without a delta does not.
type DeltaForecast struct {
	Region string `json:"region"`
	// Deltas counts the packages that have a delta, and Saved the bytes by which the deltas are shorter.
	Deltas int   `json:"deltas"`
	Saved  int64 `json:"saved"`
	// ForSome counts the packages whose deltas only some machines can use, because the rebuild needs much memory or a
	// certain zstd. They are not among Deltas, and estimates count them in full.
	ForSome int `json:"for_some,omitempty"`
	// Pending counts the packages whose deltas are not made yet.
	Pending int `json:"pending"`
	// NoDelta counts the other packages of which machines have an earlier version.
	NoDelta NoDelta `json:"no_delta,omitzero"`
}

// Add adds the counts of other to f.
func (f *DeltaForecast) Add(other DeltaForecast) {
	f.Deltas, f.Saved, f.Pending = f.Deltas+other.Deltas, f.Saved+other.Saved, f.Pending+other.Pending
	f.ForSome += other.ForSome
	f.NoDelta.add(other.NoDelta, 1)
}
