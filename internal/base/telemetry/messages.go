package telemetry

// Log messages that tests forbid. A test with its own copy of the text would always pass after a rewording.
const (
	MessageCommandFailed     = "command failed"
	MessageContentEvicted    = "content evicted"
	MessageContentFetched    = "content fetched"
	MessageDeltaWithdrawn    = "delta no longer offered: a machine could not rebuild the file"
	MessagePayloadDownloaded = "payload downloaded"
	MessagePeerBanned        = "peer banned: it sends corrupt data"
	MessagePieceCorrupt      = "piece failed its hash"
	MessageReportCommitted   = "report committed"
	MessageWholeFile         = "fetching the whole file"
)
