package system

import (
	"os"
	"strconv"
)

// Power reports whether the machine runs on battery, and the average charge of its
// batteries in percent. A value that the system does not offer is nil.
func (s *System) Power() (onBattery *bool, percent *int) {
	supplies, err := os.ReadDir(s.Path("sys/class/power_supply"))
	if err != nil {
		return nil, nil
	}
	var mains, plugged, discharging bool
	sum, batteries := 0, 0
	for _, d := range supplies {
		dir := "sys/class/power_supply/" + d.Name() + "/"
		kind, _ := s.Fact(dir + "type")
		switch kind {
		case "Mains", "USB":
			mains = true
			online, _ := s.Fact(dir + "online")
			plugged = plugged || online == "1"
		case "Battery":
			scope, _ := s.Fact(dir + "scope")
			present, known := s.Fact(dir + "present")
			if scope == "Device" || (known && present == "0") {
				continue // a mouse's, or an empty bay
			}
			status, _ := s.Fact(dir + "status")
			discharging = discharging || status == "Discharging"
			capacity, _ := s.Fact(dir + "capacity")
			if v, err := strconv.Atoi(capacity); err == nil && v >= 0 && v <= 100 {
				sum, batteries = sum+v, batteries+1
			}
		}
	}
	if batteries == 0 {
		return new(false), nil
	}
	average := sum / batteries
	return new(!plugged && (mains || discharging)), &average
}
