package main

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func init() {
	systems["nats"] = func(addresses []string) system { return &streams{addresses: addresses} }
}

type streams struct {
	addresses []string
	// The node number of each topic's leader.
	leaders sync.Map
}

func (target *streams) dial(topic string, options ...jetstream.JetStreamOpt) (jetstream.JetStream, func()) {
	leader, _ := target.leaders.LoadOrStore(topic, 0)
	connection := must(nats.Connect(target.addresses[leader.(int)]))
	return must(jetstream.New(connection, options...)), connection.Close
}

func (target *streams) create(topic string) error {
	server, close := target.dial(topic, jetstream.WithDefaultTimeout(2*time.Second))
	defer close()
	stream, err := server.CreateStream(context.Background(), jetstream.StreamConfig{Name: topic, Replicas: 3})
	if err != nil {
		return err
	}
	leader, err := strconv.Atoi(stream.CachedInfo().Cluster.Leader)
	target.leaders.Store(topic, leader)
	return err
}

func (target *streams) connect(topic string, _ int) (sender, func()) {
	server, close := target.dial(topic)
	return func(depth int, next func() []byte) {
		var open []jetstream.PubAckFuture
		awaitAllBut := func(count int) {
			for ; len(open) > count; open = open[1:] {
				select {
				case <-open[0].Ok():
				case err := <-open[0].Err():
					check(err)
				}
			}
		}
		for value := next(); value != nil; value = next() {
			open = append(open, must(server.PublishAsync(topic, value)))
			awaitAllBut(depth - 1)
		}
		awaitAllBut(0)
	}, close
}

func (target *streams) read(topic string, _ int, take func([]byte)) {
	server, close := target.dial(topic)
	defer close()
	stream := must(server.Stream(context.Background(), topic))
	consumer := must(stream.OrderedConsumer(context.Background(), jetstream.OrderedConsumerConfig{}))
	messages := must(consumer.Messages(jetstream.PullMaxMessages(10_000)))
	defer messages.Stop()
	for range stream.CachedInfo().State.Msgs {
		take(must(messages.Next()).Data())
	}
}
