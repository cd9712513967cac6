// Package yield limits a background transfer so that other traffic on the link has
// priority, like LEDBAT (RFC 6817). It watches the round trips of the transfer, which
// grow while queues fill, and on request the other traffic on the interface.
//
// The Controller is pure: it knows neither a clock nor a network. It must never stop a
// transfer, and keeps every limit above a floor.
package yield
