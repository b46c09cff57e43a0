import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { BATCH_HEADER_BYTES, CLUSTER_BATCH_BYTES_MAX, WalrusError } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { NodeConnections } from '#cluster/client/node-connections.js'
import { plainConnection } from '#cluster/net/connection.js'
import { Link, type LinkEvents } from '#cluster/net/link.js'
import { encodeMessage, FRAME_BYTES_MAX } from '#cluster/net/wire/binary-protocol.js'
import { VERSIONS } from '#cluster/net/wire/messages.js'
import { append } from './connected-program.js'
import { networkScene } from './network-scene.js'
import { watchCalls } from './stub-node.js'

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

test.each([
  ['too many objects', { rows: Array(600_000).fill({}) }],
  ['too many bytes', { bytes: new Uint8Array(FRAME_BYTES_MAX) }],
])('a call with %s for a message is refused at once, and the connection stays open', async (_what, request) => {
  const { world, client, topic, done } = await networkScene(1, 3000)
  const dials = vi.spyOn(client.forwarder.machine.net, 'connect')
  const sinceMs = world.clock.nowMs()
  await expect(done(client.destination.openTopic('other', request as never))).rejects.toMatchObject({
    code: 'RECORD_TOO_LARGE',
    message: expect.stringContaining("the call 'openTopic'"),
  })
  expect(world.clock.nowMs()).toBe(sinceMs)
  expect(await done(append(topic.producer(), 'small'))).toBe(0)
  expect(dials).not.toHaveBeenCalled()
})

test('an answer that is too large for a frame becomes an error, and its call is not repeated', async () => {
  const { client, leader, done } = await networkScene(1, 3000)
  const { catalog } = leader.node!.parts
  const historyOf = vi.spyOn(catalog, 'historyOf').mockReturnValue(new Uint8Array(FRAME_BYTES_MAX) as never)
  const calls = watchCalls()
  await expect(done(client.destination.histories(catalog.configOf('jobs')!))).rejects.toMatchObject({
    code: 'RECORD_TOO_LARGE',
  })
  historyOf.mockRestore()
  expect(calls('histories')).toHaveLength(1)
})

test.each(['RECORD_TOO_LARGE', 'INVALID_ARGUMENT'] as const)(
  'a batch that a node refuses with %s is not sent again, and the producer stays usable',
  async (code) => {
    const { topic, done } = await networkScene(1, 3000)
    const producer = topic.producer()
    await done(append(producer, 'first'))
    const send = vi.spyOn(NodeConnections.prototype, 'append').mockRejectedValue(new WalrusError(code, 'the reason'))
    onTestFinished(() => send.mockRestore())
    expect(await done(append(producer, 'refused'))).toMatchObject({ code, message: `${code}: the reason` })
    expect(send).toHaveBeenCalledOnce()
    send.mockRestore()
    expect(await done(append(producer, 'next'))).toBe(1)
  },
)
