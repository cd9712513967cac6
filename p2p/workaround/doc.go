// Package workaround works around defects of the pinned BitTorrent library, github.com/anacrolix/torrent v1.61.0. It
// has every workaround that can stand on its own, and a test for each defect, including those that other packages
// handle. v1.62.0 cannot be used yet: it requires a module that cannot be downloaded. Until then,
// packaging/vulnerabilities.json has an exception for GO-2026-6894.
//
// The tests run the bare library and show the defect. So after an upgrade, a failing test names a workaround that
// can be deleted. The numbers are issues and pull requests of the BitTorrent library:
//
//	defect                                               thread        answer
//	some messages end the process                        #1054, #788   Guard
//	some messages are counted or answered without bound                Guard, TrimHandshake, Inbound
//	bencode is decoded without limits                    GO-2026-6894  Guard, SafeToDecode
//	a failed read for a peer ends the process                          Inbound
//	a failed write can end the process                                 IgnoreWriteErrors
//	the info dictionary is shown before its pieces exist               HasInfo
//	verifying a piece of a closed torrent blocks for ever              VerifyPiece
//	a connection's writer misses a wake-up               #1070, #1078  Configure
//	pieces that no peer has use up the request budget    #897, #922    Configure
//	peers are refused until pieces are wanted                          Configure
//	a have message closes the window of requests                       Inbound
//	requests go in batches, which leave a long link idle               OpenWindow, Refill
//	a dead connection keeps out its successor                          p2p: share.closeOldConn
//	after a reject a connection gets no more requests                  Wake
//	an info dictionary is not checked against its hash                 piecestore: Store.OpenTorrent
//	a false info dictionary keeps out the right one                    p2p: Swarm.reopen
//	a ban hits every peer behind an IP address           #704          peers: AddressOf
//	a ban never ends                                                   peers: Registry.Address
//	peers take requests from each other too early        #1094, #1095  requests: Window
//	payload delays requests to other peers                             Inbound
//	a seed cannot offer its pieces one by one            #1104         p2p: offerConn
//	a timer for webseeds runs although they are off                    StopWebseedTimer
//	holepunching cannot be turned off                                  Extensions
//
// It must never decide what the swarm fetches, from which peer or when.
package workaround
