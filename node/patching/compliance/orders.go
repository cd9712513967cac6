package compliance

import (
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/pkgversion"
)

// orders has the order of versions of each package manager, for one pass through the fleet. It is not safe for
// concurrent use.
type orders map[string]pkgversion.Order

func (all orders) of(manager string) pkgversion.Order {
	if all[manager] == nil {
		all[manager] = remembered(sources.OfManager(manager).Older)
	}
	return all[manager]
}

// remembered returns an order that compares each pair of versions only once, because most machines have the same ones.
func remembered(older pkgversion.Order) pkgversion.Order {
	answers := map[[2]string]bool{}
	return func(a, b string) bool {
		if a == b {
			return false
		}
		answer, known := answers[[2]string{a, b}]
		if !known {
			answer = older(a, b)
			answers[[2]string{a, b}] = answer
		}
		return answer
	}
}
