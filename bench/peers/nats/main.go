// The NATS JetStream driver: implements bench/src/peers/protocol.ts with the official client. Each producer has its own
// connection and stream, and keeps up to the assignment's depth in flight.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type assignment struct {
	Kind          string
	Loads         []float64
	MostSeconds   float64
	RetainBytes   int64
	Written       []uint64
	Topics        []string
	Readers       int
	Depth         int
	Seconds       float64
	WarmUpSeconds float64
	RecordsMax    uint64
	Payloads      string
	SampleMs      int
	Address       string
}

type written struct {
	Event   string   `json:"event"`
	Records []uint64 `json:"records"`
	Bytes   uint64   `json:"bytes"`
	Seconds float64  `json:"seconds"`
	Samples []uint64 `json:"samples"`
	Tails   []tail   `json:"tails,omitempty"`
}

type replayed struct {
	Event   string  `json:"event"`
	Records uint64  `json:"records"`
	Seconds float64 `json:"seconds"`
}

const (
	producerStep = 17
	ackWait      = time.Minute
	fetchRecords = 10_000
)

var orders = bufio.NewScanner(os.Stdin)

func main() {
	text, err := os.ReadFile(os.Args[1])
	check(err)
	var work assignment
	check(json.Unmarshal(text, &work))
	values := readValues(work.Payloads)
	records := work.Written
	if len(records) > 0 {
		openStreams(work)
		say(map[string]string{"event": "ready"})
	} else {
		records = write(work, values)
	}

	if work.RetainBytes > 0 { // With retention, the records cannot be read back.
		ordered("end")
		return
	}
	ordered("replay")
	total := uint64(0)
	for _, count := range records {
		total += count * uint64(work.Readers)
	}
	var readers sync.WaitGroup
	from := time.Now()
	for range work.Readers {
		readers.Add(1)
		go func() {
			defer readers.Done()
			for index, topic := range work.Topics {
				replay(work.Address, topic, values, index, records[index])
			}
		}()
	}
	readers.Wait()
	say(replayed{"replayed", total, time.Since(from).Seconds()})
	ordered("end")
}

// Opens the existing streams after a restart.
func openStreams(work assignment) {
	connection, err := nats.Connect(work.Address)
	check(err)
	defer connection.Close()
	js, err := jetstream.New(connection)
	check(err)
	for _, topic := range work.Topics {
		_, err := js.Stream(context.Background(), topic)
		check(err)
	}
}

func write(work assignment, values [][]byte) []uint64 {
	counts := make([]atomic.Uint64, len(work.Topics))
	var isWarm, isOver atomic.Bool
	var warmed, finished sync.WaitGroup
	start := make(chan struct{})
	results := make([]result, len(work.Topics))
	var tails []tail
	for index, topic := range work.Topics {
		warmed.Add(1)
		finished.Add(1)
		go func() {
			defer finished.Done()
			one := openProducer(work, index, values)
			one.openStream(fmt.Sprintf("warm-%d", index))
			one.produce(fmt.Sprintf("warm-%d", index), &isWarm, &counts[index])
			one.openStream(topic)
			counts[index].Store(0)
			if len(work.Loads) > 0 {
				reader := follow(work.Address, topic)
				warmed.Done()
				<-start
				results[index], tails = one.produceTails(topic, reader, &counts[index])
				return
			}
			warmed.Done()
			<-start
			results[index] = one.produce(topic, &isOver, &counts[index])
		}()
	}
	time.AfterFunc(seconds(work.WarmUpSeconds), func() { isWarm.Store(true) })
	warmed.Wait()
	say(map[string]string{"event": "ready"})

	ordered("write")
	from := time.Now()
	close(start)
	time.AfterFunc(seconds(work.Seconds), func() { isOver.Store(true) })
	ended := make(chan struct{})
	go func() { finished.Wait(); close(ended) }()
	samples := sampleUntil(ended, from, work.SampleMs, counts)
	answer := written{Event: "written", Samples: samples}
	last := from
	for _, one := range results {
		answer.Records = append(answer.Records, one.records)
		answer.Bytes += one.bytes
		if one.end.After(last) {
			last = one.end
		}
	}
	answer.Seconds = last.Sub(from).Seconds()
	answer.Tails = tails
	say(answer)
	return answer.Records
}

type result struct {
	records, bytes uint64
	end            time.Time
}

type producer struct {
	js     jetstream.JetStream
	index  int
	work   assignment
	values [][]byte
	failed atomic.Bool
}

func openProducer(work assignment, index int, values [][]byte) *producer {
	one := &producer{index: index, work: work, values: values}
	connection, err := nats.Connect(work.Address)
	check(err)
	one.js, err = jetstream.New(connection,
		jetstream.WithPublishAsyncMaxPending(work.Depth),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { check(err) }))
	check(err)
	return one
}

func (one *producer) openStream(topic string) {
	_, err := one.js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: topic, Subjects: []string{topic}, Storage: jetstream.FileStorage, Replicas: 1,
		MaxBytes: one.work.RetainBytes, // 0: unlimited
	})
	check(err)
}

func (one *producer) produce(topic string, isOver *atomic.Bool, count *atomic.Uint64) result {
	var sum result
	for sum.records < one.work.RecordsMax && !isOver.Load() {
		one.send(topic, &sum)
		count.Store(sum.records)
	}
	select {
	case <-one.js.PublishAsyncComplete():
	case <-time.After(ackWait):
		log.Fatal("not all records were acknowledged in time")
	}
	sum.end = time.Now()
	return sum
}

// Sends the record that follows those counted in `sum`.
func (one *producer) send(topic string, sum *result) {
	value := one.values[(one.index*producerStep+int(sum.records))%len(one.values)]
	if one.work.Depth == 1 {
		_, err := one.js.Publish(context.Background(), topic, value)
		check(err)
	} else {
		_, err := one.js.PublishAsync(topic, value, jetstream.WithStallWait(ackWait))
		check(err)
	}
	sum.records++
	sum.bytes += uint64(len(value))
}

// Reads a whole topic in order, on a separate connection.
func consume(address, topic string) (*nats.Conn, jetstream.JetStream, jetstream.MessagesContext) {
	connection, err := nats.Connect(address)
	check(err)
	js, err := jetstream.New(connection)
	check(err)
	consumer, err := js.OrderedConsumer(context.Background(), topic, jetstream.OrderedConsumerConfig{})
	check(err)
	messages, err := consumer.Messages(jetstream.PullMaxMessages(fetchRecords))
	check(err)
	return connection, js, messages
}

func replay(address, topic string, values [][]byte, index int, records uint64) {
	connection, js, messages := consume(address, topic)
	defer connection.Close()
	defer messages.Stop()
	next := index * producerStep % len(values)
	for count := uint64(0); count < records; count++ {
		message, err := messages.Next()
		check(err)
		if !bytes.Equal(message.Data(), values[next]) {
			log.Fatalf("%s: record %d differs from what was sent", topic, count)
		}
		next = (next + 1) % len(values)
	}
	stream, err := js.Stream(context.Background(), topic)
	check(err)
	if held := stream.CachedInfo().State.Msgs; held != records {
		log.Fatalf("%s: %d records are stored, but %d were acknowledged", topic, held, records)
	}
}

func sampleUntil(ended <-chan struct{}, from time.Time, stepMs int, counts []atomic.Uint64) []uint64 {
	step := time.Duration(stepMs) * time.Millisecond
	samples := []uint64{}
	for {
		select {
		case <-ended:
			return samples
		case <-time.After(time.Until(from.Add(step * time.Duration(len(samples)+1)))):
			sum := uint64(0)
			for index := range counts {
				sum += counts[index].Load()
			}
			samples = append(samples, sum)
		}
	}
}

func readValues(path string) [][]byte {
	file, err := os.ReadFile(path)
	check(err)
	word := func(at int) int { return int(binary.LittleEndian.Uint32(file[at:])) }
	count := word(0)
	values := make([][]byte, count)
	at := 4 + 4*count
	for index := range values {
		length := word(4 + 4*index)
		values[index] = file[at : at+length]
		at += length
	}
	return values
}

func seconds(number float64) time.Duration { return time.Duration(number * float64(time.Second)) }

func say(message any) {
	line, err := json.Marshal(message)
	check(err)
	fmt.Println(string(line))
}

func ordered(order string) {
	if !orders.Scan() || strings.TrimSpace(orders.Text()) != order {
		log.Fatalf("the driver received '%s' instead of '%s'", orders.Text(), order)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
