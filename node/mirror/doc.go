// Package mirror fetches the content that the agents of this node need, once for all of them:
// from the region's other nodes, from other regions or from the content's origin. It also keeps
// what machines bring back. It shares large content in the swarm. Over HTTPS it serves small
// content, and large content that an agent gets in no other way.
//
// It must never send a request to a host that neither the operators nor a registry that they
// have allowed has named.
package mirror
