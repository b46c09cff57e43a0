package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"
)

func init() {
	systems["text"] = func(addresses []string) system { return &text{addresses, 0} }
	systems["bare"] = func(addresses []string) system { return &bare{text{addresses, 0}, 0} }
}

// The text protocol of Walrus.
type text struct {
	addresses []string
	holder    int
}

type connection struct {
	net.Conn
	in  *bufio.Reader
	out *bufio.Writer
}

func (target *text) dial() connection {
	socket := must(net.Dial("tcp", target.addresses[target.holder]))
	return connection{socket, bufio.NewReaderSize(socket, 1<<16), bufio.NewWriterSize(socket, 1<<16)}
}

// Keeps up to `depth` requests in flight, each made of the verb and the result of `next`. A reply is valid until `take` returns.
func (to connection) ask(verb string, depth int, next func() []byte, take func([]byte)) {
	for open, isOver := 0, false; !isOver || open > 0; {
		for !isOver && open < depth {
			payload := next()
			if isOver = payload == nil; !isOver {
				to.out.Write(binary.LittleEndian.AppendUint32(to.out.AvailableBuffer(), uint32(len(verb)+len(payload))))
				to.out.WriteString(verb)
				to.out.Write(payload)
				open++
			}
		}
		check(to.out.Flush())
		for isFirst := true; open > 0 && (isFirst || to.in.Buffered() > 0); isFirst, open = false, open-1 {
			length := 4 + int(binary.LittleEndian.Uint32(must(to.in.Peek(4))))
			take(must(to.in.Peek(length))[4:])
			to.in.Discard(length)
		}
	}
}

func times(count int) func() []byte {
	return func() []byte {
		if count--; count < 0 {
			return nil
		}
		return []byte{}
	}
}

func (target *text) create(topic string) (err error) {
	node := target.dial()
	defer node.Close()
	var state struct{ Leader_node int }
	node.ask("REGISTER "+topic, 1, times(1), func([]byte) {})
	node.ask("STATE "+topic, 1, times(1), func(answer []byte) { err = json.Unmarshal(answer, &state) })
	target.holder = max(state.Leader_node-1, 0)
	return err
}

func (target *text) connect(topic string, _ int) (sender, func()) {
	node := target.dial()
	return func(depth int, next func() []byte) {
		node.ask("PUT "+topic+" ", depth, next, func(answer []byte) {
			if string(answer) != "OK" {
				log.Fatalf("a PUT failed with %s", answer)
			}
		})
	}, func() { node.Close() }
}

func (target *text) read(topic string, count int, take func([]byte)) {
	node := target.dial()
	defer node.Close()
	node.ask("GET "+topic, 1000, times(count+1), func(answer []byte) {
		if entry, isThere := bytes.CutPrefix(answer, []byte("OK ")); isThere {
			take(entry)
		}
	})
}

// A bare loop has no topics or readers, so compare the nodes' files from their previous end.
type bare struct {
	text
	position int64
}

func (*bare) create(string) error { return nil }

func (target *bare) read(_ string, count int, take func([]byte)) {
	// The slower follower may still be writing.
	time.Sleep(100 * time.Millisecond)
	var files [3]*bufio.Reader
	for node := range files {
		file := must(os.Open(fmt.Sprint(node + 1)))
		defer file.Close()
		must(file.Seek(target.position, io.SeekStart))
		files[node] = bufio.NewReaderSize(file, 1<<20)
	}
	for range count {
		entry := must(files[0].Peek(valueBytes))
		take(entry)
		for _, file := range files {
			if !bytes.Equal(must(file.Peek(valueBytes)), entry) {
				log.Fatal("the nodes' files differ")
			}
			file.Discard(valueBytes)
		}
	}
	target.position += int64(count) * valueBytes
}
