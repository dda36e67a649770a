package main

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A connection to a node, for flexible versions of requests. One goroutine may write while another reads.
type connection struct {
	socket   net.Conn
	reader   *bufio.Reader
	sent     []byte
	received []byte
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("paced"))

func dial(address string) *connection {
	var socket net.Conn
	if config := tlsConfig(); config != nil {
		socket = must(tls.Dial("tcp", address, config))
	} else {
		socket = must(net.Dial("tcp", address))
	}
	return &connection{socket: socket, reader: bufio.NewReader(socket)}
}

func (c *connection) write(request kmsg.Request) {
	c.sent = formatter.AppendRequest(c.sent[:0], request, 0)
	must(c.socket.Write(c.sent))
}

// The response is valid until the next call.
func (c *connection) read(response kmsg.Response) {
	// Its size, its correlation id, and no tagged fields.
	var header [9]byte
	must(io.ReadFull(c.reader, header[:]))
	size := int(binary.BigEndian.Uint32(header[:])) - 5
	c.received = slices.Grow(c.received[:0], size)[:size]
	must(io.ReadFull(c.reader, c.received))
	check(response.ReadFrom(c.received))
}
