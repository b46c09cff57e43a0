import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { fill } from './support.js'

const ROUNDS = 100
const bytesRead = (): number => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))![1])

test.runIf(process.platform === 'linux')('a transaction reads only the cursors since the last one', async () => {
  const walrus = await openLog(temporaryDirectory())
  const topic = await fill(walrus, 'in', 2 * ROUNDS)
  const consumer = topic.consumer('g', { checkpoint: 'manual' })
  const output = await fill(walrus, 'out', 0)
  async function bytesPerRound(): Promise<number> {
    const before = bytesRead()
    for (let round = 0; round < ROUNDS; round++) {
      await consumer.read({ limit: 1 })
      await consumer.commit()
      await walrus.transaction((transaction) => void transaction.append(output, round))
    }
    return (bytesRead() - before) / ROUNDS
  }
  // The first rounds also load code.
  await bytesPerRound()
  expect(await bytesPerRound()).toBeLessThan(16 * 1024)
})
