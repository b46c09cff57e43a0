// A port of `peers/bare-cluster/bare.c` with the same arguments, to show Node's own overhead. Like the C version, it blocks in each sync.
import { once } from 'node:events'
import { fdatasyncSync, openSync, writevSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'

const [name, port, ...otherPorts] = process.argv.slice(2)
const file = openSync(name, 'w')
const ANSWERS = Buffer.from('\x02\0\0\0OK'.repeat(4096))
const SPACE = 32

/** Coalesces calls, so that `work` runs at most once per event-loop turn. */
function oncePerTurn(work: () => void): () => void {
  let isDue = false
  return () => {
    if (isDue) return
    isDue = true
    setImmediate(() => {
      isDue = false
      work()
    })
  }
}

function store(parts: Buffer[]): void {
  writevSync(file, parts)
  fdatasyncSync(file)
}

/** Each reply carries the number of bytes synced so far. */
function follow(first: Socket): void {
  const parts: Buffer[] = []
  const storeSoon = oncePerTurn(() => {
    store(parts.splice(0))
    first.write(new Uint8Array(Float64Array.of(first.bytesRead).buffer))
  })
  first.on('data', (chunk: Buffer) => {
    parts.push(chunk)
    storeSoon()
  })
}

async function lead(): Promise<(client: Socket) => void> {
  const others = await Promise.all(otherPorts.map(reach))
  const payloads: Buffer[] = []
  let requests = new Map<Socket, number>()
  let sentBytes = 0
  const waiting: { bytes: number; requests: typeof requests }[] = []
  for (const other of others) {
    other.on('data', (reply: Buffer) => {
      while (waiting[0]?.bytes <= reply.readDoubleLE(reply.length - 8))
        for (const [client, count] of waiting.shift()!.requests) client.write(ANSWERS.subarray(0, 6 * count))
    })
  }
  const storeSoon = oncePerTurn(() => {
    const piece = Buffer.concat(payloads.splice(0))
    for (const other of others) other.write(piece)
    store([piece])
    sentBytes += piece.length
    waiting.push({ bytes: sentBytes, requests })
    requests = new Map()
  })
  return (client) => {
    let rest: Buffer = Buffer.alloc(0)
    client.on('data', (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32LE(0)) {
        const end = 4 + rest.readUInt32LE(0)
        payloads.push(rest.subarray(rest.indexOf(SPACE, 8) + 1, end))
        requests.set(client, (requests.get(client) ?? 0) + 1)
        rest = rest.subarray(end)
        storeSoon()
      }
    })
  }
}

async function reach(otherPort: string): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port: Number(otherPort), noDelay: true })
  return once(socket, 'connect').then(
    () => socket,
    () => reach(otherPort),
  )
}

createServer({ noDelay: true }, otherPorts.length === 0 ? follow : await lead()).listen(Number(port), '127.0.0.1')
