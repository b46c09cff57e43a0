// The driver for all clusters with a Go client: driver SYSTEM ADDRESS,ADDRESS,ADDRESS. See src/peers/clusters/orders.ts.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// With several topics, `create` and `read` are called concurrently.
type system interface {
	// Creates the topic, and finds its leader.
	create(topic string) error
	// One client, with its own connection to the leader.
	connect(topic string, client int) (send sender, close func())
	// Reads all entries of the topic, given their expected count.
	read(topic string, count int, take func([]byte))
}

// Keeps up to `depth` entries in flight until `next` returns nil, and returns when all are acknowledged.
type sender func(depth int, next func() []byte)

var systems = map[string]func(addresses []string) system{}

const valueBytes, headBytes, fillings = 1024, 12, 251

var letters = func() []byte {
	made := make([]byte, valueBytes+fillings)
	for at, state := 0, 1; at < len(made); at++ {
		state = state * 75 % 65537
		made[at] = byte('a' + state%26)
	}
	return made
}()

func filling(client, number int) []byte {
	return letters[(client+number)%fillings:][:valueBytes-headBytes]
}

func valueOf(client, number int) []byte {
	value := make([]byte, headBytes, valueBytes)
	for at, digits := headBytes-1, client*1e9+number; at >= 0; at, digits = at-1, digits/10 {
		value[at] = byte('0' + digits%10)
	}
	return append(value, filling(client, number)...)
}

type result struct {
	Count   int     `json:"count"`
	Seconds float64 `json:"seconds"`
}

func main() {
	target := systems[os.Args[1]](strings.Split(os.Args[2], ","))
	var counts []int
	var written []string
	for orders := json.NewDecoder(os.Stdin); orders.More(); {
		var order struct {
			Do             string
			Topics         []string
			Clients, Depth int
			Seconds        float64
		}
		check(orders.Decode(&order))
		var answer result
		switch order.Do {
		case "create":
			createAll(target, order.Topics)
		case "write":
			if !slices.Equal(written, order.Topics) {
				written, counts = order.Topics, make([]int, order.Clients)
			}
			answer = write(target, order.Topics, counts, order.Depth, time.Duration(order.Seconds*float64(time.Second)))
		case "read":
			answer = readBack(target, order.Topics, counts)
		}
		check(json.NewEncoder(os.Stdout).Encode(answer))
	}
}

// Processes several topics concurrently, because the work is mostly waiting.
func eachTopic(topics []string, work func(index int, topic string)) {
	var all sync.WaitGroup
	room := make(chan struct{}, 16)
	for index, topic := range topics {
		room <- struct{}{}
		all.Go(func() {
			work(index, topic)
			<-room
		})
	}
	all.Wait()
}

func createAll(target system, topics []string) {
	eachTopic(topics, func(_ int, topic string) {
		err := target.create(topic)
		for tries := 1; err != nil && tries < 300; tries++ {
			time.Sleep(100 * time.Millisecond)
			err = target.create(topic)
		}
		check(err)
	})
}

func write(target system, topics []string, counts []int, depth int, duration time.Duration) result {
	senders := make([]sender, len(counts))
	for client := range senders {
		send, close := target.connect(topics[client%len(topics)], client)
		defer close()
		senders[client] = send
	}
	sendUntil := func(end time.Time) {
		var all sync.WaitGroup
		for client, send := range senders {
			all.Go(func() {
				first := counts[client]
				send(depth, func() []byte {
					if counts[client] > first && time.Now().After(end) {
						return nil
					}
					counts[client]++
					return valueOf(client, counts[client]-1)
				})
			})
		}
		all.Wait()
	}
	sendUntil(time.Time{})
	before, start := sum(counts), time.Now()
	sendUntil(start.Add(duration))
	return result{sum(counts) - before, time.Since(start).Seconds()}
}

func readBack(target system, topics []string, counts []int) result {
	next := make([]int, len(counts))
	start := time.Now()
	take := func(value []byte) {
		digits := must(strconv.Atoi(string(value[:headBytes])))
		client, number := digits/1e9, digits%1e9
		if number != next[client] || !bytes.Equal(value[headBytes:], filling(client, number)) {
			log.Fatalf("expected entry %d of client %d; got %.40s", next[client], client, value)
		}
		next[client]++
	}
	// Each client writes to one topic, so the topics share no counter.
	eachTopic(topics, func(index int, topic string) {
		count := 0
		for client := index; client < len(counts); client += len(topics) {
			count += counts[client]
		}
		target.read(topic, count, take)
	})
	if !slices.Equal(next, counts) {
		check(fmt.Errorf("%d entries were read, but %d were acknowledged", sum(next), sum(counts)))
	}
	return result{sum(counts), time.Since(start).Seconds()}
}

func sum(counts []int) (all int) {
	for _, count := range counts {
		all += count
	}
	return all
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}
