// The listener on a node's client port: accepts connections up to a limit, and tells the text protocol from the binary one.

import type { Socket } from 'node:net'
import type { NodeMachine } from '../machine.js'
import { Admission, type AdmissionOptions, type AdmissionReport, type Incoming } from '../net/access/admission.js'
import { acceptsWithoutToken } from '../net/access/client-authentication.js'
import { openPort } from '../net/open-port.js'
import { frameOf } from '../net/wire/frame-reader.js'
import type { Authenticator } from '../security/authenticator.js'
import { type ConnectionLimits, TextServerConnection } from './connection.js'
import type { TextHandler } from './handler.js'

export interface ListenerOptions
  extends Partial<ConnectionLimits>,
    Pick<AdmissionOptions, 'tls' | 'onFull' | 'onRefusal'> {
  machine: NodeMachine
  host: string
  /** 0 takes any that is free. */
  port: number
  /** Without one, only the other protocol is served. */
  door?: TextHandler
  /** Left out: the node has no secret. */
  authenticator?: Authenticator | undefined
  /** Another protocol on the same port: a connection that begins with these four bytes speaks it. `accept` admits or refuses it. */
  other?: { opening: Buffer; accept: (socket: Socket, incoming: Incoming) => void }
  /** A further one gets the slot of one that has not authenticated. A connection left without a slot is told so, and closed. */
  connectionsMax?: number
  /** What all connections together may have in flight of requests to store something. */
  waitingBytesMax?: number
}

export interface ClientListener {
  host: string
  port: number
  report(): AdmissionReport
  /** Takes no further connection or request, answers those in flight, and resolves when all connections have ended. */
  close(): Promise<void>
}

export const CONNECTIONS_MAX = 1000

/** Serves the text protocol (docs/reference/text-protocol.md). Resolves when clients can connect. */
export async function startListener(options: ListenerOptions): Promise<ClientListener> {
  const { machine, host, port, door, other, authenticator, tls, onFull, onRefusal } = options
  const { connectionsMax = CONNECTIONS_MAX, waitingBytesMax = 256 * 1024 * 1024 } = options
  const { requestsMax = 4096, bytesMax = 4 * 1024 * 1024 } = options
  const waiting = { bytes: 0, bytesMax: waitingBytesMax }
  const connections = new Set<TextServerConnection>()
  /** Those that speak the other protocol. */
  const others = new Set<Socket>()
  const serve = (incoming: Incoming): void => {
    const { socket } = incoming
    // Without a secret there is nothing to prove, so a client that speaks keeps its slot.
    if (authenticator === undefined) incoming.admit()
    if (other?.opening.equals(incoming.head)) {
      socket.read(other.opening.length)
      others.add(socket)
      socket.on('end', () => socket.end()).on('close', () => others.delete(socket))
      other.accept(socket, incoming)
    } else if (door === undefined) socket.destroy()
    else {
      const limits = { requestsMax, bytesMax }
      const connection = new TextServerConnection(incoming, { machine, door, authenticator, limits, waiting })
      connections.add(connection)
      socket.on('close', () => connections.delete(connection))
    }
  }
  const admission = new Admission({
    machine,
    connectionsMax,
    serve,
    tls,
    onFull,
    onRefusal,
    maySilentStay: () => door !== undefined && acceptsWithoutToken(authenticator, undefined),
    fullFarewell: frameOf(
      `ERR RESOURCE_EXHAUSTED: this node has reached its limit of ${connectionsMax} connections; close some, or try another node`,
    ),
  })
  const opened = await openPort(machine, { host, port }, (tcp) => admission.accept(tcp))
  return {
    host: opened.host,
    port: opened.port,
    report: () => admission.report(),
    async close() {
      const closed = opened.close()
      admission.close()
      for (const socket of others) socket.destroy()
      for (const connection of connections) connection.close()
      await closed
    },
  }
}
