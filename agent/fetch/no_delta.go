package fetch

import (
	"errors"
	"fmt"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/p2p/contentstore"
)

// Why a file is fetched whole.
var (
	errOff       = fmt.Errorf("%s is %s", api.SettingAgentDeltas, api.DeltasNever)
	errFastLink  = errors.New("the link is quicker than a rebuild")
	errNoBase    = errors.New("the nodes do not have the earlier version")
	errEvicted   = fmt.Errorf("the earlier layer is not here; %s may be too small", api.SettingAgentMirror)
	errNoLayer   = errors.New("no earlier image of the registry has a similar layer")
	errNoGain    = errors.New("the delta is too large")
	errUnable    = errors.New("this machine cannot rebuild the file")
	errOvertaken = fmt.Errorf("%w before a neighbour has it", errUnable)
)

// ErrBaseChanged means that the machine no longer has the earlier version as it was.
var ErrBaseChanged = errors.New("the earlier version is missing or changed")

// NoDelta classifies the error that has prevented the use of a delta. The result counts one file under that reason.
func NoDelta(err error) api.NoDelta {
	switch {
	case errors.Is(err, errOff):
		return api.NoDelta{Off: 1}
	case errors.Is(err, errFastLink):
		return api.NoDelta{FastLink: 1}
	case durable.DiskFailed(err): // includes disk errors while reading the earlier version
		return api.NoDelta{Unable: 1}
	case errors.Is(err, errNoBase), errors.Is(err, errEvicted), errors.Is(err, errNoLayer), errors.Is(err, ErrBaseChanged), errors.Is(err, pkgbase.ErrChanged):
		return api.NoDelta{NoBase: 1}
	case errors.Is(err, errNoGain):
		return api.NoDelta{NoGain: 1}
	case errors.Is(err, rebuild.ErrOtherBytes):
		return api.NoDelta{Compressor: 1}
	case errors.Is(err, errUnable), errors.Is(err, rebuild.ErrProgram), errors.Is(err, rebuild.ErrTooSlow), errors.Is(err, rebuild.ErrMemory):
		return api.NoDelta{Unable: 1}
	}
	return api.NoDelta{Failed: 1}
}

// isDeltaWrong reports whether a rebuild has failed because its delta is wrong, and not because of this machine.
func isDeltaWrong(err error) bool {
	return rebuild.Wrong(err) || errors.Is(err, contentstore.ErrCorrupt)
}
