import { expect, test, vi } from 'vitest'
import { notingProgram } from '../../../actors/test/system/noting-program.js'
import { until } from '../nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

test("a stage's thread commits without the main thread, and once for each record through a takeover", async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const walrus = await openShared(directory)
  const [input, output] = await Promise.all(['in', 'out'].map((name) => walrus.topic<number>(name, { codec: 'json' })))
  const { url } = notingProgram(`
    let out
    export async function onStart({ walrus }) { out = await walrus.topic('out') }
    export default ({ value }, tx) => tx.append(out, value)`)
  const transact = vi.spyOn(input.parts.client.writableControl, 'transact')
  const consumer = input.consumer('g')
  const running = consumer.transform(url, { threads: 1 })
  await appendNumbers(input, 0, 100)
  await until('the output has begun', async () => (await valuesOf(output)).length > 0)
  await Promise.all([appendNumbers(input, 100, 200), kill(owner)])
  await until('the output is complete', async () => (await valuesOf(output)).length >= 200)
  expect(transact).not.toHaveBeenCalled()
  // The host's own commits show that the spy works.
  await walrus.transaction((transaction) => void transaction.append(output, 200))
  expect(transact).toHaveBeenCalledOnce()
  await Promise.all([consumer.close(), running])
  expect(await valuesOf(output)).toEqual(numbers(0, 201))
})
