import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { BATCH_HEADER_BYTES, CLUSTER_BATCH_BYTES_MAX } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { plainConnection } from '#cluster/net/connection.js'
import { Link, type LinkEvents } from '#cluster/net/link.js'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { VERSIONS } from '#cluster/net/wire/messages.js'
import { append } from './connected-program.js'
import { networkScene } from './network-scene.js'

const REFUSAL = { code: 'RECORD_TOO_LARGE', message: expect.stringContaining(`limit of ${CLUSTER_BATCH_BYTES_MAX}`) }

test("a client refuses a batch above the cluster's limit at once, and the producer stays usable", async () => {
  const { topic, done } = await networkScene(1, 3000)
  const producer = topic.producer()
  await expect(
    producer.appendBatch(Array(80).fill('x'.repeat(1024 * 1024 - BATCH_HEADER_BYTES))),
  ).rejects.toMatchObject(REFUSAL)
  expect(await done(append(producer, 'small'))).toBe(0)
})

test("a node refuses a batch that fits the request's frame but may be too large to replicate", async () => {
  const { world, leader, topic, done } = await networkScene(1, 3000)
  const node = world.at(leader)
  const { id } = await done(node.whereIs('jobs'))
  await expect(
    done(node.appendAll(`${id}/0`, [true], new Uint8Array(CLUSTER_BATCH_BYTES_MAX + 8))),
  ).rejects.toMatchObject(REFUSAL)
  expect(await done(append(topic.producer(), 'small'))).toBe(0)
})

test('a client can queue another call after a batch of the maximum size', () => {
  const socket = Object.assign(new Duplex({ read() {}, write() {} }), { setNoDelay() {}, setKeepAlive() {} })
  const hello = { ...VERSIONS, node: 0, generation: 0, disk: '', cluster: '' }
  const events = { onHello: () => undefined } as unknown as LinkEvents
  const link = new Link({ nowMs: () => 0, soon() {} }, plainConnection(socket as unknown as Socket), hello, events)
  socket.emit('data', encodeMessage({ ...hello, node: 1 }))
  const send = (bytes: number): boolean =>
    link.send({ to: 'answerer', call: ['call', 1, 'appendAll', ['jobs/0', [true], new Uint8Array(bytes)]] })
  expect([send(CLUSTER_BATCH_BYTES_MAX), send(100)]).toEqual([true, true])
})
