package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionOfModule(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"v1.2.0":                               "1.2.0",
		"v1.2.1-0.20270105093000-1a2b3c4d5e6f": "1.2.0.20270105093000+g1a2b3c4d5e6f",
		"v0.0.0-20270105093000-1a2b3c4d5e6f":   "0.0.0.20270105093000+g1a2b3c4d5e6f",
		"v1.2.0-rc.1":                          "dev",
		"(devel)":                              "dev",
	} {
		require.Equal(t, want, versionOfModule(name), name)
	}
}
