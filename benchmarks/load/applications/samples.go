package main

import (
	"log"
	"slices"
	"time"
)

// window is the measured time. The load runs from start on.
type window struct{ start, begin, end time.Time }

func newWindow(leadIn, length time.Duration) window {
	now := time.Now()
	return window{start: now, begin: now.Add(leadIn), end: now.Add(leadIn + length)}
}

// samples holds completed operations. Those that complete after the window have a latency too,
// so that a stall at its end is not hidden, but they do not add to the throughput.
type samples struct {
	total     int
	inWindow  int
	latencies []time.Duration
}

// add records an operation that was due at the given time and has just completed.
func (s *samples) add(timing window, due time.Time) {
	now := time.Now()
	s.total++
	if now.Before(timing.begin) {
		return
	}
	s.latencies = append(s.latencies, now.Sub(due))
	if now.Before(timing.end) {
		s.inWindow++
	}
}

func (s *samples) merge(other *samples) {
	s.total += other.total
	s.inWindow += other.inWindow
	s.latencies = append(s.latencies, other.latencies...)
}

// addPercentiles adds the median and p99 in milliseconds, by nearest rank.
func (s *samples) addPercentiles(figures map[string]float64, prefix string) {
	if len(s.latencies) == 0 {
		log.Fatal("no operation completed after the lead-in; raise -seconds")
	}
	slices.Sort(s.latencies)
	for name, percent := range map[string]int{"p50": 50, "p99": 99} {
		rank := (len(s.latencies)*percent + 99) / 100
		figures[prefix+name] = s.latencies[rank-1].Seconds() * 1e3
	}
}
