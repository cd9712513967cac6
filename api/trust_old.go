package api

// Names from earlier versions, kept for programs that still use them.
type (
	// Order is the old name of SignedCommand.
	//
	// Deprecated: use SignedCommand.
	Order = SignedCommand
	// OrderBody is the old name of SignedCommandBody.
	//
	// Deprecated: use SignedCommandBody.
	OrderBody = SignedCommandBody
)

// OrderLife is the old name of SignedCommandLife.
//
// Deprecated: use SignedCommandLife.
const OrderLife = SignedCommandLife
