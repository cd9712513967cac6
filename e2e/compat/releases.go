package compat

// The oldest and the newest of Versions. Programs that were written for Newest must keep working.
const (
	First  = "d6536bc"
	Newest = "6cdeb001"
)
