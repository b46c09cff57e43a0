// Opens a TCP port for clients.

import type { AddressInfo, Server, Socket } from 'node:net'
import { systemErrorCode, WalrusError } from '@walrus-log/core'
import type { NodeMachine } from '../machine.js'
import type { Address } from './wire/messages.js'

export interface OpenPort extends Address {
  /** Stops accepting connections, and resolves once all have closed. */
  close(): Promise<void>
}

/** These settings detect a dead client host within minutes, instead of the default two hours. */
const KEEP_ALIVE = { keepAlive: true, keepAliveInitialDelay: 60_000 }

/** Resolves once clients can connect. `whom` and `field` appear in the error if the port cannot be opened. */
export async function openPort(
  machine: Pick<NodeMachine, 'net'>,
  { host, port }: Address,
  accept: (tcp: Socket) => void,
  { whom, field } = { whom: 'clients', field: 'port' },
): Promise<OpenPort> {
  const open = (): Server => machine.net.createServer({ allowHalfOpen: true, noDelay: true, ...KEEP_ALIVE }, accept)
  const server = open()
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => {
      const reason = systemErrorCode(cause) === 'EADDRINUSE' ? 'another process listens there' : cause.message
      const message = `cannot listen for ${whom} at ${host}:${port} (${reason}); choose another host or port, or stop the other process`
      reject(new WalrusError('INVALID_ARGUMENT', message, { cause, field }))
    })
    server.listen(port, host, resolve)
  })
  // An error such as EMFILE affects only one connection. The next accept may succeed.
  server.on('error', () => {})
  const address = server.address() as AddressInfo
  // Clients may resolve `localhost` to IPv4 or IPv6, so listen on both. Ignore errors, because a host may support only one.
  const second = host === 'localhost' ? open().on('error', () => {}) : undefined
  second?.listen(address.port, address.family === 'IPv6' ? '127.0.0.1' : '::1')
  return {
    host: address.address,
    port: address.port,
    close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()))
      second?.close()
      return closed
    },
  }
}
