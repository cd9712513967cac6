package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/referencetest"
)

func TestEverySettingHasAGoodDefault(t *testing.T) {
	for _, s := range SettingSpecs {
		require.NoError(t, CheckSetting(s.Key, s.Default))
		require.NotEmpty(t, s.Unit, s.Key)
		require.NotEmpty(t, s.Scope, s.Key)
		require.NotEmpty(t, s.Description, s.Key)
	}
}

func FuzzParseSettingsLayer(f *testing.F) {
	for _, s := range []string{"", "cluster", "region:eu", "label:a=b,c=d", "agent:a1", "node:n1", "label:", "region:a:b"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		l, err := ParseSettingsLayer(s)
		if err != nil {
			require.Equal(t, CodeInvalid, CodeOf(err))
			return
		}
		again, err := ParseSettingsLayer(l.String())
		require.NoError(t, err)
		require.Equal(t, l.String(), again.String())
	})
}

const settingsIntro = `# All settings

[Settings](../operations/settings.md) says how to change a setting, and which ones most fleets need. Every
setting can have a value for the whole cluster. The scope says which other layers it has.

`

func TestSettingsAreDocumented(t *testing.T) {
	layers := map[SettingScope]string{
		ScopeCluster: "cluster only", ScopeRegion: "region", ScopeNode: "region, node", ScopeAgent: "region, label, agent",
		ScopeEvery: "region, label, agent, node",
	}
	var page strings.Builder
	page.WriteString(settingsIntro + referencetest.Header("setting", "default", "scope", "meaning", "values"))
	for _, s := range slices.SortedFunc(slices.Values(SettingSpecs), func(a, b SettingSpec) int { return strings.Compare(string(a.Key), string(b.Key)) }) {
		require.Contains(t, layers, s.Scope, s.Key)
		values := s.Unit
		switch {
		case s.Min != "" && s.Max != "":
			values += "; " + s.Min + " to " + s.Max
		case s.Min != "":
			values += "; at least " + s.Min
		case s.Max != "":
			values += "; at most " + s.Max
		}
		if s.IsNoDataCap(s.Default) { // typed in its stored form, it is refused
			s.Default = "unlimited"
		}
		page.WriteString(referencetest.Row(referencetest.Code(string(s.Key)), referencetest.Code(s.Default), layers[s.Scope], s.Description, values))
	}
	referencetest.Check(t, "../docs/reference/settings.md", page.String())
}
