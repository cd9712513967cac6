// Package delta creates and applies patches between two versions of a payload.
//
// Applying a patch never produces more bytes than were signed, and takes about 48 MiB
// of memory at most, however large the versions are. The package must never
// decide which versions are the right ones: the caller verifies both.
//
// # Formats
//
// A patch of Make starts with "RFD1" and the lengths of both versions as
// uvarints. One zstd stream follows, with sections until the new version is
// complete. A section is
//
//	uvarint number of steps
//	steps:  varint   bytes to skip in the old version, backwards if negative
//	        uvarint  bytes to take from there
//	        uvarint  new bytes to insert
//	a difference for each taken byte, which is added to it (mostly zeros)
//	all new bytes
//
// Differences suit programs well: between two builds most code only differs in its
// addresses, and the same differences occur again and again.
//
// A patch of MakeCompact starts with "RFD2" and the same lengths. It predicts the
// differences instead of listing them; redflag/payload/internal/compact describes how.
package delta
