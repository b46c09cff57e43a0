import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import {
  APIS,
  type ApiName,
  type ClientRequest,
  type ClientResponse,
  decodeResponse,
  encodeRequest,
  LENGTH_BYTES,
} from '@walrus-log/kafka/internal/wire/index.js'

export const HOST = '127.0.0.1'

export interface Broker {
  readonly port: number
  readonly pid: number
  /** The topic setting that makes the broker sync each batch before acknowledging it. */
  readonly syncSetting: { name: string; value: string }
  stop(): Promise<void>
}

/** The defaults of `kafka-server-start.sh`, without JMX and GC logging. */
const BROKER_JVM = [
  '-Xms1g',
  '-Xmx1g',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-XX:MaxInlineLevel=15',
]

/** The scripts are not part of the TypeScript build, so the caller supplies their type. */
export const importScript = <Exports>(name: string): Promise<Exports> =>
  import(new URL(`../../../scripts/tools/${name}`, import.meta.url).href)

export async function startKafka(parent: string): Promise<Broker> {
  const { startKafkaBroker } = await importScript<{
    startKafkaBroker(options: object): Promise<Omit<Broker, 'syncSetting'>>
  }>('kafka-broker.mjs')
  // Delete a removed topic's files at once, so that their writeback cannot disturb the next run.
  const broker = await startKafkaBroker({ parent, jvm: BROKER_JVM, settings: { 'log.segment.delete.delay.ms': 0 } })
  return { ...broker, syncSetting: { name: 'flush.messages', value: '1' } }
}

export async function startListener(directory: string): Promise<Broker> {
  const file = fileURLToPath(new URL('./listener.process.js', import.meta.url))
  const child = spawn(process.execPath, [file, directory], { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  for await (const line of createInterface(child.stdout)) {
    const stop = async (): Promise<void> => {
      child.stdin.end()
      await ended
    }
    return { port: Number(line), pid: child.pid!, syncSetting: { name: 'walrus.durability', value: 'disk' }, stop }
  }
  throw new Error('the listener did not start')
}

/** Sends one request on a new connection, using the latest API version that we support. */
export async function ask<Name extends ApiName>(
  { port }: Broker,
  name: Name,
  body: ClientRequest<Name>,
): Promise<ClientResponse<Name>> {
  const version = APIS[name].versions[1]
  const socket = connect({ host: HOST, port, noDelay: true })
  socket.write(Buffer.concat(encodeRequest(name, version, 0, 'bench', body)))
  let received = Buffer.alloc(0)
  for await (const chunk of socket) {
    received = Buffer.concat([received, chunk])
    if (received.length >= LENGTH_BYTES && received.length === LENGTH_BYTES + received.readInt32BE(0)) {
      return decodeResponse(name, version, received.subarray(LENGTH_BYTES)).body
    }
  }
  throw new Error(`the broker did not answer ${name}`)
}
