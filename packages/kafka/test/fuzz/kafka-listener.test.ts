import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { DEFAULT_LIMITS, type Security } from '#kafka/server/index.js'
import { API_NAMES, type ApiName, ErrorCode, encodeRequest, type Handler, type Handlers } from '#kafka/wire/index.js'
import { mutateBytes, split } from '../../../cluster/test/fuzz/mutate.js'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { framed, Rig, settled } from '../server/rig.js'
import { serveLog } from '../server/served-log.js'
import { encodeBatch, withChecksum } from '../support/batches.js'
import { anyRequest, type Hint, oneOf } from './messages.js'

const only = 'fuzz/kafka-listener'
const HANDLED = API_NAMES.filter((name) => !name.startsWith('Sasl') && name !== 'ApiVersions')
/** Small enough that ordinary requests hit every limit. */
const LIMITS = { smallRequestBytesMax: 500, connectionBytesMax: 3000, bufferedBytesMax: 6000, producesMax: 3 }
const SASL_MESSAGES = ['\0ann\0wrong', 'n,,n=ann,r=abc', 'c=biws,r=abc,p=AAAA']
/** Rejects every client. */
const LOCKED: Security = { anonymous: () => undefined, plain: () => undefined, scram: () => [] }

function saslFrames(random: Random): Buffer[] {
  const version = below(random, 2)
  const mechanism = oneOf(random, ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'])
  const rounds = SASL_MESSAGES.slice(below(random, 2)).map((text) => {
    const authBytes = random() < 0.5 ? Buffer.from(text) : mutateBytes(random, Buffer.from(text))
    return version === 0 ? framed(authBytes) : Buffer.concat(encodeRequest('SaslAuthenticate', 2, 0, '', { authBytes }))
  })
  return [Buffer.concat(encodeRequest('SaslHandshake', version, 0, '', { mechanism })), ...rounds]
}

function correlationIdsIn(bytes: Buffer): number[] {
  const ids: number[] = []
  for (let at = 0; at < bytes.length; at += 4 + bytes.readInt32BE(at)) ids.push(bytes.readInt32BE(at + 4))
  return ids
}

it('connections that send corrupt data leak no resources, and other clients still get every response in order', async () => {
  const { failed, counts } = await runSeeds({ from: 1, seeds: 60, only }, async (seed, counts) => {
    const random = randomOf(seed)
    const unanswered: (() => void)[] = []
    const handler: Handler<ApiName> = (_request, { principal }) => {
      assert.equal(principal, 'anonymous')
      return random() < 0.3 ? {} : new Promise((resolve) => unanswered.push(() => resolve({})))
    }
    const rig = new Rig(Object.fromEntries(HANDLED.map((name) => [name, handler])) as Handlers, LIMITS)
    const peers = (['good', 'good', 'good', 'damaged', 'damaged', 'leaving', 'locked', 'locked'] as const).map(
      (kind) => {
        const ids = Array.from({ length: 12 }, (_, id) => id)
        let frames = ids.map((id) =>
          framed(anyRequest(random, id, random() < 0.5 ? 'Produce' : oneOf(random, HANDLED)).frame),
        )
        if (kind === 'locked' && random() < 0.8) frames = [...saslFrames(random), ...frames]
        if (kind === 'damaged')
          frames = frames.map((frame) =>
            random() < 0.8
              ? frame
              : random() < 0.3
                ? mutateBytes(random, frame)
                : framed(mutateBytes(random, frame.subarray(4))),
          )
        const received: Buffer[] = []
        const socket = rig.socket(kind === 'locked' ? LOCKED : undefined)
        socket.on('data', (chunk: Buffer) => received.push(chunk)).on('error', () => {})
        return { kind, ids, socket, received, chunks: split(random, Buffer.concat(frames)) }
      },
    )
    while (unanswered.length > 0 || peers.some(({ chunks }) => chunks.length > 0)) {
      const { kind, socket, chunks } = oneOf(random, peers)
      if (chunks.length > 0) socket.write(chunks.shift())
      if (kind === 'leaving' && random() < 0.1) socket.destroy()
      if (random() < 0.5) unanswered.splice(below(random, unanswered.length), 1)[0]?.()
      await settled()
      counts.actions++
    }
    // A corrupted length can leave a request incomplete. Such a request blocks other large requests until it times out.
    for (let round = 0; round < 3; round++) {
      await rig.advance(DEFAULT_LIMITS.stalledMs)
      for (; unanswered.length > 0; await settled()) unanswered.pop()!()
    }
    for (const { kind, ids, received } of peers)
      if (kind === 'good') assert.deepEqual(correlationIdsIn(Buffer.concat(received)), ids)
    assert.ok(peers.every(({ kind, socket }) => kind !== 'locked' || socket.destroyed))
    assert.deepEqual([rig.errors, rig.server.bufferedBytes], [[], 0])
    await rig.server.close()
    assert.equal(rig.clock.pending, 0)
    for (const reason of rig.reasons) counts.faults.set(reason, (counts.faults.get(reason) ?? 0) + 1)
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, 60))
    expect([...counts.faults.keys()].sort()).toEqual([
      'credentials',
      'malformed',
      'oversized',
      'timeout',
      'unsupported',
    ])
})

type Producer = { producerId: number; producerEpoch: number }

/** Steers random requests towards existing names and almost valid batches, and away from values that would make them block. */
function hintsOf(random: Random, name: ApiName, count: number, topicIds: readonly string[], producer: Producer): Hint {
  return (field) => {
    if (field.name === 'maxWaitMs') return 0
    if (field.name === 'acks') return oneOf(random, [-1, -1, 1, 2])
    if (field.name === 'timeoutMs') return 60_000
    if (field.name === 'groupId' && name === 'JoinGroup') return `group-${count}`
    if (random() < 0.2) return undefined
    if (field.kind === 'uuid') return oneOf(random, topicIds)
    if (/^(name|topic|resourceName|topicNames|subscribedTopicNames)$/.test(field.name))
      return oneOf(random, ['a', 'a', 'b', 'retention.ms', 'cleanup.policy'])
    if (/^(groupIds?|groups|groupsNames|key)$/.test(field.name) && field.kind === 'string') return 'a'
    if (/^(index|partition|partitionIndex|partitionIndexes|memberEpoch|sessionId)$/.test(field.name)) return 0
    if (/^(generationId|generationIdOrMemberEpoch|currentLeaderEpoch|replicaId|sessionEpoch)$/.test(field.name))
      return -1
    if (/^(sessionTimeoutMs|transactionTimeoutMs)$/.test(field.name)) return 60_000
    if (/transactionalId$/i.test(field.name)) return 'a'
    if (/producerId$/i.test(field.name)) return producer.producerId
    if (/producerEpoch$/i.test(field.name)) return producer.producerEpoch
    if (field.name === 'resourceType') return 2
    if (field.kind !== 'records') return undefined
    const options = random() < 0.5 ? {} : { ...producer, baseSequence: 2 * below(random, 2), attributes: 0x10 }
    const batch = encodeBatch([{ key: 'k', value: 'v', headers: [['h', 'x']] }, 'w'], options)
    if (random() < 0.5) return batch
    batch[below(random, batch.length)] = oneOf(random, [0, 1, 2, 127, 128, 255])
    return withChecksum(batch)
  }
}

it('the handlers respond to any schema-valid request without throwing', async () => {
  const root = temporaryDirectory()
  const { failed } = await runSeeds({ from: 1, seeds: 2, only }, async (seed, counts) => {
    const random = randomOf(seed)
    const dir = path.join(root, `${seed}`)
    const { rig, backend, close } = await serveLog(dir)
    try {
      const client = rig.connect()
      let producer: Producer = await client.send('InitProducerId', {
        transactionalId: 'a',
        transactionTimeoutMs: 60_000,
      })
      for (let count = 0; count < 800; count++, counts.actions++) {
        if (backend.topic('a') === undefined) await backend.createTopic('a', { partitions: 2, codec: 'bytes' })
        const name = oneOf(random, HANDLED)
        const topicIds = [backend.topic('a')!.id.toString('base64url')]
        const { version, body } = anyRequest(random, 0, name, hintsOf(random, name, count, topicIds, producer))
        const response = await client.send(name, body, version).catch(() => undefined)
        const shown = (): string => inspect({ name, version, body, response, errors: rig.errors }, { depth: 8 })
        if (
          response === undefined ||
          JSON.stringify(response).includes(`"errorCode":${ErrorCode.UNKNOWN_SERVER_ERROR}`)
        )
          assert.fail(shown())
        if (
          'producerId' in response &&
          response.producerId >= 0 &&
          'transactionalId' in body &&
          body.transactionalId === 'a'
        )
          producer = response
      }
    } finally {
      await close()
      fs.rmSync(dir, { recursive: true })
    }
  })
  expect(failed).toEqual([])
})
