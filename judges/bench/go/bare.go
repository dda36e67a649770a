package main

import (
	"fmt"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// The sizes that bare_loop.c expects: those of a produce request with one order, and of its response.
const (
	requestBytes  = 600
	responseBytes = 64
)

// Sends requests to the bare loop at an even pace, over as many connections as there are producers of orders.
func askBareLoop() {
	var connections [producerCount]net.Conn
	for index := range connections {
		connections[index] = must(net.Dial("tcp", *bootstrap))
	}
	request, response := make([]byte, requestBytes), make([]byte, responseBytes)
	serveWindows(func(length time.Duration) {
		begin, cpu, messages := time.Now(), nodesCPU(), 0
		for ; time.Since(begin) < length; messages++ {
			// Go's timers round up to a millisecond, which would send the requests in pairs.
			if wait := time.Duration(messages)*time.Second/time.Duration(*rate) - time.Since(begin); wait > 0 {
				pause := unix.NsecToTimespec(wait.Nanoseconds())
				// After a signal, one request is early.
				_ = unix.Nanosleep(&pause, nil)
			}
			connection := connections[messages%producerCount]
			must(connection.Write(request))
			must(io.ReadFull(connection, response))
		}
		fmt.Printf("seconds=%f cpu=%f messages=%d\n", time.Since(begin).Seconds(), nodesCPU()-cpu, messages)
	})
}
