// Package stick is the form of a folder with updates, such as a USB stick. Each file is named by its SHA-256. One that
// is too large for FAT32 has parts: SHA256.1of3 and so on.
//
// It must never trust a name: a stick has no key and no manifest, and whoever uses a file checks its bytes.
package stick
