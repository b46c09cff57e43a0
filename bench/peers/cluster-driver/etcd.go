package main

import (
	"context"
	"errors"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

func init() {
	systems["etcd"] = func(addresses []string) system { return &keys{addresses, addresses[0]} }
}

// Each entry gets a new key: the topic plus the value's prefix.
type keys struct {
	addresses []string
	leader    string
}

func (target *keys) dial() *etcd.Client {
	return must(etcd.New(etcd.Config{Endpoints: []string{target.leader}}))
}

func (target *keys) create(string) error {
	client := target.dial()
	defer client.Close()
	within, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, address := range target.addresses {
		if status, err := client.Status(within, address); err == nil && status.Leader == status.Header.MemberId {
			target.leader = address
			return nil
		}
	}
	return errors.New("etcd has no leader")
}

func (target *keys) connect(topic string, _ int) (sender, func()) {
	client := target.dial()
	return func(depth int, next func() []byte) {
		var all sync.WaitGroup
		var turn sync.Mutex
		inTurn := func() []byte {
			turn.Lock()
			defer turn.Unlock()
			return next()
		}
		for range depth {
			all.Go(func() {
				for value := inTurn(); value != nil; value = inTurn() {
					must(client.Put(context.Background(), topic+"/"+string(value[:headBytes]), string(value)))
				}
			})
		}
		all.Wait()
	}, func() { client.Close() }
}

func (target *keys) read(topic string, _ int, take func([]byte)) {
	client := target.dial()
	defer client.Close()
	for from, isMore := topic+"/", true; isMore; {
		page := must(client.Get(context.Background(), from, etcd.WithRange(topic+"0"), etcd.WithLimit(10_000)))
		for _, pair := range page.Kvs {
			take(pair.Value)
			from = string(pair.Key) + "\x00"
		}
		isMore = page.More
	}
}
