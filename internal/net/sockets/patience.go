package sockets

import "time"

const (
	// patientRoundTrips covers a handshake and a request, with a lost packet among them.
	patientRoundTrips = 10
	// longestRoundTrip bounds the time that the other end can gain by answering late.
	longestRoundTrip = 6 * time.Second
)

// Patience returns how long an exchange may take over a link with this round trip. usual is the limit on a link
// without delay.
func Patience(usual, roundTrip time.Duration) time.Duration {
	return usual + patientRoundTrips*min(roundTrip, longestRoundTrip)
}
