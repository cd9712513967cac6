// Package patching tests scans, inventories and patch sets with the real package managers.
package patching
