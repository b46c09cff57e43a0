import type { TransactionRequest } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import {
  BATCH_HEADER_BYTES,
  type CursorEntry,
  encodeCursor,
  UNNAMED_PRODUCER_ID_MIN,
  type WalrusError,
} from '@walrus-log/core'
import { type RegisterChange, Registers } from '#cluster/metadata/registers.js'
import { batchOf } from '#cluster/replication/values.js'
import type { Rights, TokenCaller } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'

export const rightsOf = (rights: Partial<Rights>): Rights => ({ ...NO_RIGHTS, ...rights })

export const tokenWith = (rights: Partial<Rights>, name = 'billing'): TokenCaller => ({
  kind: 'token',
  name,
  rights: rightsOf(rights),
})

/** The error's code, or 'done'. */
export async function outcomeOf(act: () => unknown): Promise<string> {
  try {
    await act()
    return 'done'
  } catch (error) {
    return (error as WalrusError).code ?? String(error)
  }
}

export const CURSOR = { group: 'g', topic: 'trips', createdMs: 1, partition: 0, offset: 5, generation: 1 }
export const ORIGIN = { producerId: UNNAMED_PRODUCER_ID_MIN + 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }

/** A batch with one commit per argument, each overriding fields of `CURSOR`. */
export const commits = (...changes: Partial<CursorEntry>[]): Uint8Array =>
  batchOf(
    changes.map((change) => ({ value: encodeCursor({ ...CURSOR, ...change }, change.version) })),
    ORIGIN,
  )

/** A transaction that appends one record to partition 0 of each topic, and has no cursors. */
export function transactionTo(name: string, createdMs: Record<string, number>): TransactionRequest {
  const records = batchOf([{ value: Buffer.from('x') }], ORIGIN).subarray(BATCH_HEADER_BYTES)
  const batch = { partition: 0, records, recordCount: 1, timestampFirst: 1, timestampMax: 1 }
  const batches = Object.entries(createdMs).map(([topic, createdMs]) => ({ ...batch, topic, createdMs }))
  return { name, number: 0, dateMs: 1, batches, source: null, cursors: [], awaitsRecords: true }
}

/** Metadata that commits changes immediately. */
export class InstantMetadata {
  readonly registers = new Registers()
  onChange: (keys: string[]) => void = () => {}
  /** Runs once, between the proposal and the commit of the next change. */
  meanwhile: (() => unknown) | undefined

  async refresh(): Promise<void> {}

  async change(change: RegisterChange): Promise<boolean> {
    const { meanwhile } = this
    this.meanwhile = undefined
    await meanwhile?.()
    const isEffective = this.registers.apply(change)
    if (isEffective) this.onChange(change.set.map(([key]) => key))
    return isEffective
  }
}
