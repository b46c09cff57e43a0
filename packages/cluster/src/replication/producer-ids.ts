import {
  ATTRIBUTE_THINNED,
  BATCH_HEADER_BYTES,
  closeBatch,
  NAMED_PRODUCER_ID_MIN,
  Region,
  stampBatch,
  UNNAMED_PRODUCER_ID_MIN,
} from '@walrus-log/core'
import type { Machine } from '../machine.js'

/*
 * All producers of a cluster have ids from `NAMED_PRODUCER_ID_MIN` on, and are known by their batches, so that one that comes again is found.
 * A name has the id that it has in a log on one host, 52 bits of its hash. The others meet one of these by as little chance as two names do:
 *
 *   from 0           nodes of earlier versions, for the clients of their text protocol
 *   from 2^51        the coordinators of cursors
 *   from 2^51 + 2^50 producers without a name, of clients and nodes, random; only these have epoch 0
 *   2^48 above that  nodes, for Kafka's clients without idempotence; otherwise like those without a name
 *
 * Kafka's idempotent producers are told by their epoch: see core/log/producers/kafka-producers.ts.
 */

export const namelessProducer = (machine: Pick<Machine, 'randomBytes'>): number =>
  UNNAMED_PRODUCER_ID_MIN + machine.randomBytes(6).readUIntBE(0, 6)

const PROXY_PRODUCER_ID_MIN = UNNAMED_PRODUCER_ID_MIN + 2 ** 48

/** Under which a node appends for Kafka's clients that have no producer id. */
export const proxyProducer = (machine: Pick<Machine, 'randomBytes'>): number => namelessProducer(machine) + 2 ** 48

export const isProxyProducer = (id: number, epoch: number): boolean =>
  epoch === 0 && id >= PROXY_PRODUCER_ID_MIN && id < PROXY_PRODUCER_ID_MIN + 2 ** 48

/**
 * The producer that marks in a partition that a name was reopened. Its epoch is the one
 * below which the name's batches are refused. The mark is a batch
 * like others, which each replica has, so the next leader knows it as well.
 */
export const fenceOf = (producer: number): number =>
  NAMED_PRODUCER_ID_MIN + ((producer - NAMED_PRODUCER_ID_MIN + 2 ** 50) % NAMED_PRODUCER_ID_MIN)

/** A batch of one offset without a record, as compaction leaves them, which readers pass over. */
export function encodeFence(producer: number, epoch: number, sequence: number, nowMs: number): Uint8Array {
  const region = Region.allocate(BATCH_HEADER_BYTES)
  closeBatch(region, 0, BATCH_HEADER_BYTES, {
    recordCount: 1,
    attributes: ATTRIBUTE_THINNED,
    timestampFirst: nowMs,
    timestampMax: nowMs,
    producerId: fenceOf(producer),
    producerEpoch: epoch,
    sequenceFirst: sequence,
  })
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8
}
