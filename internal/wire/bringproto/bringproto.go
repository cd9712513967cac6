// Package bringproto is the protocol with which a machine brings a file that no node has. The machine begins every step.
//
//  1. The answer to a poll has a new api.PollResponse.Search. The machine gets the List, and posts an Offer.
//  2. The answer to a later poll has api.PollResponse.Bring. The machine asks for the Next file and uploads it, until there
//     is none.
package bringproto

// The routes of a node.
const (
	PathList  = "/v1/missing"        // GET returns a List
	PathOffer = "/v1/missing/offer"  // POST takes an Offer
	PathNext  = "/v1/missing/next"   // POST returns Next
	PathFiles = "/v1/missing/files/" // PUT with a key and QueryOffset takes the rest of a file
)

// QueryOffset is the parameter that repeats Next.Offset.
const QueryOffset = "offset"

// MaxKeys is the largest number of keys in a message.
const MaxKeys = 10_000

// keyLength is the length of a key in hex digits. Keys are short because every machine pays for the list.
const keyLength = 16

// Key returns the name of a file in this protocol. hash is the info hash of a payload, or else the SHA-256 of the file.
func Key(hash string) string { return hash[:min(len(hash), keyLength)] }

// List has the files that no node has.
type List struct {
	// Keys has them by the path of the signed target that names them.
	Keys map[string][]string `json:"keys"`
}

// Offer says which files a machine can bring. It replaces the machine's last offer.
type Offer struct {
	Keys []string `json:"keys"`
	// Metered says that traffic on the machine's link costs money, or counts against a data cap.
	Metered bool `json:"metered,omitempty"`
}

// Next is the file that a machine should upload now.
type Next struct {
	Key string `json:"key,omitempty"` // empty if there is none
	// Offset is the number of bytes that this machine has uploaded before.
	Offset int64 `json:"offset,omitempty"`
}
