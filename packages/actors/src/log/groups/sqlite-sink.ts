// A handler for `eachBatch` that stores each batch and its positions in one SQLite transaction. It uses only what any handler gets.

import { invalidOption, isPromise, shown, WalrusError } from '@walrus-log/core'
import { NonRetryableError } from '../handlers/non-retryable-error.js'
import type { LogRecord } from '../read/batch.js'
import type { BatchContext, DeliverBatch } from './each/batch-options.js'

/** What `sqliteSink` uses of a `DatabaseSync` of `node:sqlite`. */
export interface SqliteDatabase {
  /** Whether a transaction is open. */
  readonly isTransaction: boolean
  /** Runs statements. */
  exec(sql: string): void
  /** Compiles a statement. */
  prepare(sql: string): {
    /** Runs the statement, and returns its rows. */
    all(...parameters: (string | number)[]): object[]
  }
}

/** A handler for `eachBatch`, made by `sqliteSink`. */
export type SqliteSink<Value> = DeliverBatch<Value> & {
  /** Loads the stored positions. It is the default of the option `positions`. */
  readonly positions: () => string[]
}

const CREATE = `CREATE TABLE IF NOT EXISTS walrus_positions (
  sink TEXT NOT NULL, part INTEGER NOT NULL, position TEXT NOT NULL, PRIMARY KEY (sink, part))`
const SELECT = 'SELECT part, position FROM walrus_positions WHERE sink = ?'
const REPLACE = 'REPLACE INTO walrus_positions VALUES (?, ?, ?)'
const SYNCHRONOUS = 'a synchronous function, because the transaction ends when it returns'
/** SQLite's primary result codes that no row can cause: PERM, BUSY, LOCKED, NOMEM, READONLY, IOERR, CORRUPT, FULL, CANTOPEN and NOTADB. */
const OUTAGE_CODES = [3, 5, 6, 7, 8, 10, 11, 13, 14, 26]

function isOutage(error: unknown): boolean {
  const { errcode = 0, message = '' } = (error ?? {}) as { errcode?: number; message?: string }
  return (
    OUTAGE_CODES.includes(errcode & 0xff) ||
    (errcode > 0 && /^no such (table|column)|has no column named/.test(message))
  )
}

/**
 * Returns a handler for `eachBatch` that stores each record in SQLite exactly once. It calls `write` inside a transaction, which also stores the
 * batch's positions, and is rolled back if `write` throws. They are kept in the table `walrus_positions (sink, part, position)`, which it creates.
 *
 * A call throws `CONSUMER_FENCED` if the database is no longer at the batch's start. The consumer then continues where the database is.
 *
 * @param database An open `DatabaseSync`. Give it a `timeout` if other connections write to it.
 * @param name Tells this sink's positions from those of other topics and groups in the same database.
 * @param write Writes at least one record to `database`. It must be synchronous, and must not end the transaction.
 * @example
 * ```js
 * export default sqliteSink(db, 'orders', (records) => {
 *   for (const { value } of records) insert.run(value.cents)
 * })
 * ```
 */
export function sqliteSink<Value = unknown>(
  database: SqliteDatabase,
  name: string,
  write: (records: LogRecord<Value>[]) => void,
): SqliteSink<Value> {
  if (typeof database?.isTransaction !== 'boolean')
    throw invalidOption('database', 'a DatabaseSync of node:sqlite', database)
  if (typeof name !== 'string' || name === '') throw invalidOption('name', 'a string that is not empty', name)
  if (typeof write !== 'function' || write.constructor.name === 'AsyncFunction')
    throw invalidOption('write', SYNCHRONOUS, write)

  const load = (): Map<number, string> => {
    // The database may be set to return arrays and BigInts.
    const rows = database.prepare(SELECT).all(name).map(Object.values)
    return new Map(rows.map(([partition, position]) => [Number(partition), position]))
  }

  function move({ positions, previous }: BatchContext): void {
    if (positions.size === 0) {
      const message = `the sink ${shown(name)} got no positions; pass its member positions as the option of that name`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'positions' })
    }
    const [stored, replace] = [load(), database.prepare(REPLACE)]
    for (const [partition, position] of positions) {
      if ((stored.get(partition) ?? null) !== previous.get(partition)) {
        const message = `the position of the sink ${shown(name)} in partition ${partition} has changed since it was loaded, so this batch is not stored; if this repeats, check that no other group uses that name`
        throw new WalrusError('CONSUMER_FENCED', message, { partition })
      }
      replace.all(name, partition, position)
    }
  }

  let outage: unknown
  /** `positions` throws this too, which ends the sink before a record is blamed. */
  let misuse: Error | undefined
  const store: DeliverBatch<Value> = (records, context) => {
    const last = outage
    outage = undefined
    // A call without records asks whether the database works. A position would still fit where a row has not, and the row would be blamed.
    if (records.length === 0 && last !== undefined) throw last
    const wasOpen = database.isTransaction
    try {
      // With the write lock taken first, no other connection can move a position between the comparison and the commit.
      database.exec('BEGIN IMMEDIATE')
      move(context)
      const returned: unknown = records.length > 0 && write(records)
      if (isPromise(returned)) {
        misuse = new WalrusError('INVALID_ARGUMENT', `write has returned a promise; it must be ${SYNCHRONOUS}`, {
          field: 'write',
        })
        throw misuse
      }
      database.exec('COMMIT')
    } catch (error) {
      if (isOutage(error)) outage = error
      throw error
    } finally {
      // SQLite itself rolls back after some errors.
      if (database.isTransaction && !wasOpen) database.exec('ROLLBACK')
    }
  }

  const positions = (): string[] => {
    if (misuse !== undefined) throw new NonRetryableError(misuse.message, { cause: misuse })
    // Not earlier, because a failure here is retried, and the database may be locked.
    database.exec(CREATE)
    return [...load().values()]
  }
  return Object.assign(store, { positions })
}
