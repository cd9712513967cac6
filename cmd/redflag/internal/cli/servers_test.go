package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestReachable(t *testing.T) {
	node := func(url string, rtt time.Duration, alive bool) api.Node {
		return api.Node{API: url, RTT: api.Duration(rtt), Alive: alive}
	}
	far, near := node("https://far:7421", time.Second, true), node("https://near:7421", time.Millisecond, true)
	before := []string{"https://gone:7421", "https://load-balancer"}
	require.Equal(t, []string{"https://load-balancer", "https://near:7421", "https://far:7421"},
		reachable("https://load-balancer", []api.Node{far, near, node("", 0, true)}, before), "a removed node is forgotten")
	require.Equal(t, []string{"https://near:7421", "https://gone:7421", "https://load-balancer"},
		reachable("https://near:7421", []api.Node{near, node("", 0, false)}, before), "a node that is down may come back")
	require.Equal(t, []string{"https://near:7421", "https://far:7421", "https://ship:7421"},
		reachable("https://near:7421", []api.Node{node("https://ship:7421", 0, true), far}, nil), "an unknown round trip")
	require.Equal(t, []string{"https://near:7421"},
		reachable("https://near:7421", []api.Node{node("http://plain:7421", 0, true), node("https://", 0, true)}, nil))
}
