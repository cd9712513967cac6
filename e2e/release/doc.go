// Package release tests what users install from: the signed repositories, the image of a node, make install,
// and the versions of builds. It takes the packages of this machine's architecture from dist/.
package release
