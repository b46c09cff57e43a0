// Runs the two modules of docs/guide/sinks.md, as the page has them, on real databases.

import { execFile } from 'node:child_process'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type BatchOptions, type DeliverBatch, type Topic, Walrus } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { Postgres } from './postgres.js'

type Order = { cents: number }

interface Database {
  /** The module's code, directed to this database. */
  source: string
  query(sql: string): Promise<Record<string, unknown>[]>
  positionsTable: string
  /** Makes the sink's next `call` fail, and all later ones until the returned function is called. */
  beginOutage(call: () => void): Promise<() => Promise<void>>
}

const PAGE = readFileSync(new URL('../../docs/guide/sinks.md', import.meta.url), 'utf8')
const PROGRAM = join(import.meta.dirname, 'program.js')

const blockOf = (start: string): string => PAGE.split(`\`\`\`${start}\n`)[1].split('```')[0]
const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, at) => from + at)

function replaced(source: string, old: string, value: string): string {
  expect(source, 'the module would reach a database outside the test').toContain(old)
  return source.replace(old, JSON.stringify(value))
}

async function sqlite(): Promise<Database> {
  const file = join(temporaryDirectory(), 'shop.db')
  return {
    source: replaced(blockOf('js\n// sqlite-sink.js'), "'./shop.db'", file),
    positionsTable: 'walrus_positions',
    async query(sql) {
      using db = new DatabaseSync(file, { timeout: 10_000 })
      return db.prepare(sql).all()
    },
    async beginOutage(call) {
      const db = new DatabaseSync(file)
      db.exec('BEGIN IMMEDIATE')
      call()
      return async () => db.close()
    },
  }
}

let server: Postgres

async function connect(): Promise<pg.Client & AsyncDisposable> {
  const client = new pg.Client(server.url).on('error', () => {})
  await client.connect()
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() })
}

async function postgres(): Promise<Database> {
  async function query(sql: string) {
    await using client = await connect()
    return (await client.query(sql)).rows
  }
  await server.start()
  await query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${blockOf('sql')}`)
  return {
    source: replaced(blockOf('js\n// postgres-sink.js'), 'process.env.DATABASE_URL', server.url),
    positionsTable: 'order_positions',
    query,
    // The server crashes while the call is inside its transaction.
    async beginOutage(call) {
      await using client = await connect()
      await client.query('BEGIN; LOCK TABLE orders')
      call()
      await expect.poll(() => query('SELECT 1 FROM pg_locks WHERE NOT granted')).toHaveLength(1)
      await server.crash()
      return () => server.start()
    },
  }
}

/** A project with the module, and an empty log. */
function project(database: Database) {
  const directory = temporaryDirectory()
  symlinkSync(join(import.meta.dirname, '../node_modules'), join(directory, 'node_modules'))
  writeFileSync(join(directory, 'sink.mjs'), database.source)
  const url = pathToFileURL(join(directory, 'sink.mjs'))
  const log = join(directory, 'log')
  return {
    url,
    async open(partitions = 1) {
      const walrus = await Walrus.open(log)
      onTestFinished(() => walrus.close())
      const orders = await walrus.topic<Order>('orders', { codec: 'json', partitions })
      const dead = await walrus.topic<Order>('orders.dead', { codec: 'json' })
      return { walrus, orders, letters: async () => (await dead.deadLetters()).letters }
    },
    async load(): Promise<{ store: DeliverBatch<Order>; positions: NonNullable<BatchOptions['positions']> }> {
      const { default: store, positions = store.positions, onStop } = await import(url.href)
      onTestFinished(() => onStop?.())
      return { store, positions }
    },
    run: (...moment: string[]) => promisify(execFile)(process.execPath, [PROGRAM, url.href, log, ...moment]),
    stored: async () => (await database.query('SELECT cents FROM orders ORDER BY cents')).map(({ cents }) => cents),
  }
}

const append = (orders: Topic<Order>, amounts: number[]) =>
  Promise.all(amounts.map((cents) => orders.append({ cents }, { key: String(cents) })))

function checkRecipe(create: () => Promise<Database>): void {
  test('each row is stored once, through kills during and after a transaction, and after a dead letter', async () => {
    const { open, run, stored } = project(await create())
    const before = await open()
    await append(before.orders, [...range(1, 45), -1, ...range(46, 60)])
    await before.walrus.close()
    for (const [moment, count] of Object.entries({ during: 10, after: 30, letter: 45 })) {
      await expect(run(moment)).rejects.toMatchObject({ signal: 'SIGKILL', stderr: '' })
      expect(await stored(), moment).toEqual(range(1, count))
    }
    await run()
    expect(await stored()).toEqual(range(1, 60))
    const letters = await (await open()).letters()
    expect(new Set(letters.map(({ record }) => record.value.cents))).toEqual(new Set([-1]))
  })

  test('a row that violates a constraint becomes one dead letter, and the positions pass it', async () => {
    const { open, url, stored } = project(await create())
    const { orders, letters } = await open(3)
    // The second is the last of its partition, so only a call without records can pass it.
    await append(orders, [...range(1, 100), -1, ...range(101, 200), -2])
    // The second group has no cursor, so only the stored positions keep it from repeating everything.
    for (const [group, place] of Object.entries({ first: { threads: 1 }, second: { isolation: 'process' } } as const)) {
      await orders.consumer(group, { follow: false }).eachBatch(url, { ...place, deadLetters: 'orders.dead' })
      expect(await stored()).toEqual(range(1, 200))
      const listed = await letters()
      expect(listed.map(({ record }) => record.value.cents).sort()).toEqual([-1, -2])
      for (const { cause } of listed) expect(cause.error).toMatch(/check constraint/i)
    }
  })

  test('an outage makes no dead letter, even without retryMs', async () => {
    const database = await create()
    const { open, load, stored } = project(database)
    const [{ orders, letters }, { store, positions }] = [await open(), await load()]
    let failures = 0
    const counted = <Result>(call: () => Result) =>
      Promise.try(call).catch((error) => {
        failures++
        throw error
      })
    const consumer = orders.consumer('warehouse')
    const running = consumer.eachBatch((...args) => counted(() => store(...args)), {
      positions: () => counted(positions),
      waitMs: 0,
      deadLetters: 'orders.dead',
    })
    await append(orders, [1])
    await orders.caughtUp('warehouse')
    const endOutage = await database.beginOutage(() => void append(orders, [2]))
    await expect.poll(() => failures).toBeGreaterThanOrEqual(3)
    await endOutage()
    await append(orders, range(3, 50))
    await orders.caughtUp('warehouse')
    await consumer.close()
    await running
    expect(await stored()).toEqual(range(1, 50))
    expect(await letters()).toEqual([])
  })

  test('of two consumers that race for a partition, one stores each batch, and the other loses no attempt', async () => {
    const { open, load, stored } = project(await create())
    const [{ orders }, { store, positions }] = [await open(), await load()]
    await append(orders, range(1, 50))
    // In two groups, each consumer believes that the partition is its own, as after a takeover that the old owner has not noticed.
    const meetings = new Map<number, PromiseWithResolvers<void>>()
    let refused = 0
    const race: DeliverBatch<Order> = async (records, context) => {
      const { offset } = records[0]
      meetings.get(offset)?.resolve()
      await meetings.getOrInsert(offset, Promise.withResolvers()).promise
      await Promise.try(store, records, context).catch((error) => {
        refused++
        throw error
      })
    }
    const options = { positions, recordsMax: 10 }
    await Promise.all(['old', 'new'].map((group) => orders.consumer(group, { follow: false }).eachBatch(race, options)))
    expect(await stored()).toEqual(range(1, 50))
    expect(refused).toBe(5)
  })

  test('rows that the database has lost together with its only position are stored again', async () => {
    const database = await create()
    const { open, load, stored } = project(database)
    const [{ orders }, { store, positions }] = [await open(), await load()]
    await append(orders, range(1, 20))
    let calls = 0
    const restoring: DeliverBatch<Order> = async (records, context) => {
      if (++calls === 2)
        for (const table of ['orders', database.positionsTable]) await database.query(`DELETE FROM ${table}`)
      await store(records, context)
    }
    await orders.consumer('warehouse', { follow: false }).eachBatch(restoring, { positions, recordsMax: 10 })
    expect(await stored()).toEqual(range(1, 20))
  })
}

describe('SQLite', () => checkRecipe(sqlite))

describe('PostgreSQL', () => {
  beforeAll(() => {
    server = new Postgres()
    return server.create()
  })
  afterAll(() => server?.remove())
  checkRecipe(postgres)
})
