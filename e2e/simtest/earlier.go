package simtest

// Age restarts the machine with an agent that speaks an earlier protocol.
func (m *Machine) Age() {
	m.note(func(r *Record) { r.Earlier = true })
}
