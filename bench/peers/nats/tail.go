// A tailing reader. bench/src/peers/schedule.ts and latencies.ts define when a record is due and how
// latencies are counted.
package main

import (
	"math"
	"sync/atomic"
	"syscall"
	"time"
)

type tail struct {
	Load             float64  `json:"load"`
	RecordsPerSecond float64  `json:"recordsPerSecond"`
	Buckets          []uint64 `json:"buckets"`
}

const (
	bucketsPerDecade = 100
	buckets          = 10 * bucketsPerDecade
)

// The due times of the records from `first` on. Changes only while no record is in flight.
type schedule struct {
	start          time.Time
	first          uint64
	recordsPerTick uint64
	tick           time.Duration
	buckets        []uint64
}

func newSchedule(recordsPerSecond float64, first uint64) *schedule {
	perTick := math.Max(1, math.Round(recordsPerSecond/1000))
	tick := time.Duration(perTick / recordsPerSecond * 1e9)
	return &schedule{time.Now(), first, uint64(perTick), tick, make([]uint64, buckets)}
}

func (s *schedule) dueAt(since time.Duration) uint64 {
	return (uint64(since/s.tick) + 1) * s.recordsPerTick
}

func (s *schedule) timeOf(index uint64) time.Time {
	return s.start.Add(time.Duration((index-s.first)/s.recordsPerTick) * s.tick)
}

func (s *schedule) receive(index uint64) {
	microseconds := math.Max(1, float64(time.Since(s.timeOf(index)))/1e3)
	bucket := int(math.Log10(microseconds) * bucketsPerDecade)
	s.buckets[min(bucket, buckets-1)]++
}

type follower struct {
	received atomic.Uint64
	schedule atomic.Pointer[schedule]
}

func follow(address, topic string) *follower {
	_, _, messages := consume(address, topic)
	one := &follower{}
	go func() {
		for {
			_, err := messages.Next()
			check(err)
			index := one.received.Load()
			if schedule := one.schedule.Load(); schedule != nil {
				schedule.receive(index)
			}
			one.received.Store(index + 1)
		}
	}()
	return one
}

// Runs the phases that bench/src/peers/node-driver/paced.ts describes.
func (one *producer) produceTails(topic string, reader *follower, count *atomic.Uint64) (result, []tail) {
	var sum result
	recordsPerPhase := one.work.RecordsMax / uint64(len(one.work.Loads)+1)
	received := func() {
		<-one.js.PublishAsyncComplete()
		for reader.received.Load() < sum.records {
			time.Sleep(time.Millisecond)
		}
	}

	recordsPerSecondMax := func() float64 {
		start := time.Now()
		for time.Since(start) < seconds(one.work.MostSeconds) {
			one.send(topic, &sum)
			count.Store(sum.records)
		}
		received()
		return float64(sum.records) / time.Since(start).Seconds()
	}
	produceAt := func(load, unit float64, phase time.Duration) tail {
		first := sum.records
		schedule := newSchedule(unit*load, first)
		reader.schedule.Store(schedule)
		for time.Since(schedule.start) < phase && sum.records-first < recordsPerPhase {
			due := schedule.dueAt(time.Since(schedule.start))
			for sum.records-first < due {
				one.send(topic, &sum)
			}
			count.Store(sum.records)
			sleepUntil(schedule.timeOf(sum.records))
		}
		received()
		return tail{load, float64(sum.records-first) / time.Since(schedule.start).Seconds(), schedule.buckets}
	}

	// The first record proves that the reader has opened the topic.
	one.send(topic, &sum)
	received()
	unit := 1.0
	if one.work.Kind == "steady" {
		unit = recordsPerSecondMax()
	} else {
		produceAt(one.work.Loads[0], unit, seconds(one.work.WarmUpSeconds))
	}
	var tails []tail
	for _, load := range one.work.Loads {
		tails = append(tails, produceAt(load, unit, seconds(one.work.Seconds)))
	}
	sum.end = time.Now()
	return sum, tails
}

// Go's own timers may be a millisecond late.
func sleepUntil(moment time.Time) {
	if left := time.Until(moment); left > 0 {
		duration := syscall.NsecToTimespec(int64(left))
		_ = syscall.Nanosleep(&duration, nil)
	}
}
