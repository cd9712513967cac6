package durable

// Caches and scratch files leave a tenth of a disk to everything else, but at most mostReserve bytes. A package manager,
// for example, needs room for the packages that are in the cache.
const (
	reserveShare = 10
	mostReserve  = 256 << 20
)

// SpareSpace returns the bytes on dir's disk that a cache or a scratch file may take. It is negative if the reserve is in
// use, and 0 if the system does not say.
func SpareSpace(dir string) int64 {
	free, total, err := DiskSpace(dir)
	if err != nil {
		return 0
	}
	return free - min(mostReserve, total/reserveShare)
}
