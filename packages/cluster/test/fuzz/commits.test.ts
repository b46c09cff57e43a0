import assert from 'node:assert/strict'
import {
  batchLength,
  batchProducerId,
  decodeCursor,
  encodeCursor,
  isWalrusError,
  NAMED_PRODUCER_ID_MIN,
  Region,
  UNNAMED_PRODUCER_ID_MIN,
} from '@walrus-log/core'
import { test } from 'vitest'
import { checkCommits } from '#cluster/net/access/commits.js'
import { batchOf, visitRecords } from '#cluster/replication/values.js'
import type { TokenCaller } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { below, type Random } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import { fuzz } from './fuzz.js'
import { mutateBatch, mutateBytes } from './mutate.js'

const CALLER: TokenCaller = {
  kind: 'token',
  name: 'billing',
  rights: { ...NO_RIGHTS, consume: ['orders*'], group: ['billing'] },
}
const ORIGIN = { producerId: UNNAMED_PRODUCER_ID_MIN + 7, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }

function anyCommit(random: Random): Uint8Array {
  const cursor = { group: 'billing', topic: oneOf(random, ['orders', 'orders.eu']), createdMs: 5, partition: 1 }
  const offset = below(random, 1000)
  const marks = { end: offset + 9, open: [offset, offset + 2], retries: [offset, 1, 5000], failed: 1, dead: 0 }
  return encodeCursor({ ...cursor, offset, generation: 2, ...(random() < 0.5 && { marks }) })
}

/** Decodes the commits as the coordinator would, and asserts that they only affect the caller's group and topics. */
function requireHarmless(bytes: Uint8Array): void {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  for (let at = 0; at < bytes.length; at += batchLength(region, at))
    assert.ok(batchProducerId(region, at) >= UNNAMED_PRODUCER_ID_MIN)
  const check: Parameters<typeof visitRecords>[1] = ({ key, value }) => {
    const { group, topic, version } = decodeCursor(value, 12_345)
    assert.deepEqual([key, group, topic.slice(0, 'orders'.length), version], [null, 'billing', 'orders', 12_345])
  }
  visitRecords({ bytes, first: 0, next: 0 }, check, () => assert.fail('a batch is malformed'))
}

test("a token's appends to __cursors can only move the cursors of its own groups and topics", () =>
  fuzz({
    file: 'commits',
    make(random) {
      const values = Array.from({ length: 1 + below(random, 3) }, () => anyCommit(random))
      const records: { value: Uint8Array; key?: Uint8Array }[] = values.map((value) => ({ value }))
      const valid = batchOf(records, ORIGIN)
      const record = oneOf(random, records)
      const origin = { ...ORIGIN }
      const kind = below(random, 10)
      if (kind === 0) record.key = Buffer.from('1 1 1 0')
      else if (kind === 1) origin.producerId = NAMED_PRODUCER_ID_MIN
      else if (kind < 7) record.value = mutateBytes(random, record.value)
      const changed = kind < 7 ? batchOf(records, origin) : mutateBatch(random, valid)
      return { valid, changed: random() < 0.5 ? changed : Buffer.concat([valid, changed]) }
    },
    check({ valid, changed }) {
      checkCommits(CALLER, valid)
      try {
        checkCommits(CALLER, changed)
      } catch (error) {
        if (isWalrusError(error) && ['FORBIDDEN', 'INVALID_ARGUMENT'].includes(error.code)) return error.code
        throw error
      }
      requireHarmless(changed)
      return 'accepted'
    },
    outcomes: ['FORBIDDEN', 'INVALID_ARGUMENT', 'accepted'],
  }))
