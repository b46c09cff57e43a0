import fs from 'node:fs'
import path from 'node:path'
import { backupLog, HISTORY_FILE, NodeFileSystem } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { errorOf, openLog, temporaryDirectory } from './fixture.js'

async function open(directory: string) {
  const walrus = await openLog(directory, { durability: 'disk' })
  const orders = await walrus.topic('orders', { codec: 'utf8' })
  const append = (value: string, count: number) => orders.producer().appendBatch(Array(count).fill(value))
  const readFrom = async (positions: string[]): Promise<string[]> => {
    let last = positions
    for await (const { position } of orders.read({ positions })) last = [position]
    return last
  }
  return { walrus, orders, append, readFrom }
}

test('positions and schedule ids obtained after restoring an older backup are not accepted after restoring a newer one', async () => {
  const [older, newer] = [temporaryDirectory(), temporaryDirectory()]
  const afterMs = 3_600_000
  const original = await open(temporaryDirectory())
  await original.append('both', 10)
  await original.orders.schedule('both', { afterMs })
  await original.walrus.backup(older)
  await original.append('original', 10)
  const kept = await original.orders.schedule('original', { afterMs })
  await original.walrus.backup(newer)

  const mistake = await open(older)
  await mistake.append('mistake', 5)
  const positions = await mistake.readFrom([])
  const lost = await mistake.orders.schedule('mistake', { afterMs })

  const restored = await open(newer)
  expect(await errorOf(restored.readFrom(positions))).toMatchObject({ code: 'LOG_DIVERGED', offset: 10 })
  expect(await restored.orders.cancelScheduled(lost.id)).toBe(false)
  expect(await restored.orders.cancelScheduled(kept.id)).toBe(true)
})

test('a backup of a cluster node, which has no history file, accepts read positions from all earlier epochs', async () => {
  const [source, copy] = [temporaryDirectory(), temporaryDirectory()]
  let positions: string[] = []
  for (let opening = 0; opening < 2; opening++) {
    const log = await open(source)
    await log.append('kept', 5)
    positions = await log.readFrom(positions)
    await log.walrus.close()
  }
  const [directory, target] = [source, copy].map((root) => path.join(root, 'default'))
  fs.rmSync(path.join(directory, 'orders', HISTORY_FILE))
  fs.writeFileSync(path.join(directory, 'node.json'), '{}')
  fs.mkdirSync(target)
  Array.from(backupLog({ fs: new NodeFileSystem(), directory, target, verify: true, nowMs: Date.now() }))

  expect(await (await open(copy)).readFrom(positions)).toEqual(positions)
})
