package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelease(t *testing.T) {
	for facts, want := range map[OSFacts]string{
		{}:                                               "",
		{ID: "debian", Version: "12"}:                    "debian 12",
		{ID: "debian"}:                                   "debian",
		{ID: "ubuntu", Version: "24.10"}:                 "ubuntu 24.10",
		{ID: "rhel", Version: "9.4"}:                     "rhel 9",
		{ID: "almalinux", Version: "8.10"}:               "almalinux 8",
		{ID: "amzn", Version: "2023"}:                    "amzn 2023",
		{ID: "sles", Version: "15.6"}:                    "sles 15.6",
		{ID: "opensuse-tumbleweed", Version: "20261230"}: "opensuse-tumbleweed",
	} {
		require.Equal(t, want, facts.Release())
	}
}
