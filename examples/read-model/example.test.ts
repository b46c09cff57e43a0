import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { copied, outputOf } from '../support/copied.js'
import { catchUp, openDatabase } from './read-model.js'

const STORY =
  /host is lost.*diverges at offset \d+: [1-9]\d* rows are removed.*none missing, none doubled, none left over/s

test('a read model matches the log after the service is killed and a backup is restored', async () => {
  expect(await outputOf(import.meta.url)).toMatch(STORY)
})

test('a read model matches the log after the service is killed and another host takes over', async () => {
  const { options, env } = await testStore()
  const main = join(copied(import.meta.url), 'main.js')
  const { stdout } = await promisify(execFile)(process.execPath, [main, options.url], {
    env: { ...process.env, ...env },
  })
  expect(stdout).toMatch(STORY)
})

test('a redriven order is in the read model once', async () => {
  await using walrus = await Walrus.open(temporaryDirectory())
  const orders = await walrus.topic<{ id: string; amount: number }>('orders', { codec: 'json' })
  await orders.append({ id: 'a', amount: 10 })
  await orders.consumer('mail', { follow: false }).each(() => Promise.reject('no'), { deadLetters: 'orders.dead' })
  expect(await (await walrus.topic('orders.dead')).redrive()).toMatchObject({ redriven: 1 })
  const db = openDatabase(':memory:')
  await catchUp(db, orders)
  expect(db.prepare('SELECT id FROM orders').all()).toEqual([{ id: 'a' }])
})

test('a read model catches up while another connection reads it', async () => {
  await using walrus = await Walrus.open(temporaryDirectory())
  const orders = await walrus.topic<{ id: string; amount: number }>('orders', { codec: 'json' })
  await orders.append({ id: 'a', amount: 10 })
  const file = join(temporaryDirectory(), 'orders.db')
  using db = openDatabase(file)
  using reader = new DatabaseSync(file)
  reader.exec('BEGIN; SELECT * FROM orders')
  await catchUp(db, orders)
  reader.exec('COMMIT')
  expect(reader.prepare('SELECT id FROM orders').all()).toEqual([{ id: 'a' }])
})
