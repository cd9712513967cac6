// Package network tests sites and regions behind thin links, routers and proxies, in network
// namespaces.
package network
