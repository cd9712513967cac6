// Package netlab builds small networks of Linux network namespaces: hosts, switches and
// routers with links of a given rate. Tests and benchmarks measure real traffic in them, and
// redflag demo shows sites in them. It needs root and the commands ip and tc, nft for routers, and
// /dev/net/tun for links with delay and loss: see Host.Impair.
//
// It must never change the network of the machine itself, and never run in a node or an
// agent.
package netlab
