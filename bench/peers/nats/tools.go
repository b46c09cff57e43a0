//go:build tools

// Pins the server's version. The client is in ../cluster-driver.
package main

import _ "github.com/nats-io/nats-server/v2"
