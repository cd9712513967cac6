package poll

// Requests holds a request for a poll at once.
type Requests chan struct{}

// NewRequests returns Requests without a request.
func NewRequests() Requests { return make(Requests, 1) }

// Poll requests a poll. It never blocks.
func (r Requests) Poll() {
	select {
	case r <- struct{}{}:
	default:
	}
}

func (r Requests) forget() {
	select {
	case <-r:
	default:
	}
}
