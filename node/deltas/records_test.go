package deltas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
)

func TestOutcomeNamesTheCompressor(t *testing.T) {
	today := &deltaproto.Request{Version: rebuild.Version}
	closed := &rebuild.Made{Closed: 90}
	require.Equal(t, deltaproto.Compressor, outcomeOf(today, closed, 95, 100))
	require.Equal(t, deltaproto.NoGain, outcomeOf(today, &rebuild.Made{}, 95, 100))
}

func inForm(form deltaproto.Form) *deltaproto.Request {
	return &deltaproto.Request{Installed: &pkgbase.Name{}, Version: rebuild.Version, Form: form}
}

func TestQuickFormHasOneRecord(t *testing.T) {
	released := inForm(deltaproto.Compact)
	released.Version = rebuild.VersionProbes
	layer := inForm(deltaproto.Compact)
	layer.Installed = nil
	for _, req := range []*deltaproto.Request{released, layer, inForm(deltaproto.Quick), inForm("")} {
		require.Equal(t, req.Key()+"-2", keyOf(req), "as nodes of 1.0.0 have stored it")
		require.Equal(t, rebuild.Quick, optionsOf(req).Form)
	}
	require.NotEqual(t, keyOf(released), keyOf(inForm(deltaproto.Compact)))
}

func TestNoDeltaIsMadeTwice(t *testing.T) {
	small, medium, large := deltaproto.Compact, deltaproto.CompactWithin(1<<30), deltaproto.CompactWithin(8<<30)
	for name, tc := range map[string]struct {
		opensFrom deltaproto.Form // "" for a package without a kernel
		requests  []deltaproto.Form
		made      int
	}{
		"no kernel":        {"", []deltaproto.Form{medium, small, large}, 1},
		"both open it":     {medium, []deltaproto.Form{large, medium}, 1},
		"closed first":     {medium, []deltaproto.Form{small, medium, large, small}, 2},
		"opened first":     {large, []deltaproto.Form{large, small, medium, large}, 2},
		"neither opens it": {large, []deltaproto.Form{medium, small, medium}, 1},
	} {
		rs := records{t.TempDir()}
		count := 0
		for _, form := range tc.requests {
			made := rebuild.Made{HasKernel: tc.opensFrom != ""}
			if form.Memory() >= tc.opensFrom.Memory() {
				made.Class = tc.opensFrom.Memory()
			}
			r, ok := rs.find(inForm(form))
			if !ok {
				count++
				r.setForm(form, &made)
				require.NoError(t, rs.add(inForm(form), r))
			}
			require.Equal(t, made.Class, r.Form.Memory(), name)
		}
		require.Equal(t, tc.made, count, name)
	}
}
