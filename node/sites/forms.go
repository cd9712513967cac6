package sites

import "redflag/internal/deltas/deltaproto"

// FormOf returns the form in which an agent is going to request the deltas of packages.
func (s *Sites) FormOf(agent string) deltaproto.Form {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[agent]
	if a == nil {
		return deltaproto.Quick
	}
	return a.Form.Known()
}
