//go:build tools

// Pins the server's version along with the client's, since both are built from this module.
package main

import _ "github.com/nats-io/nats-server/v2"
