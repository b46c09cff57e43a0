// An application may open its log and start its listener during its first request. Their hooks must not stay in that request.

import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import { listening, PartitionClient } from '../../../kafka/test/embedded/fixture.js'
import { memoryServer } from '../../../store/test/support/memory-server.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { openShared } from './sharers.js'

test("a store's credentials and a Kafka listener's hooks run in no request", async () => {
  const request = new AsyncLocalStorage<string>()
  const seen = new Set<string>()
  const note = <Result>(hook: string, result: Result): Result => {
    seen.add(`${hook} in ${request.getStore()}`)
    return result
  }
  const [{ store }, port] = [await memoryServer(), await reservePort()]
  await request.run('first', async () => {
    const credentials = () => note('credentials', store.credentials)
    const walrus = await openShared(temporaryDirectory(), { store: { ...store, credentials } })
    await (await walrus.topic('t', { codec: 'utf8' })).append('record')
    await listening(walrus, { port, authorize: () => note('authorize', true) })
  })
  await new PartitionClient({ port }, 't').fetchAll()
  expect([...seen]).toEqual(['credentials in undefined', 'authorize in undefined'])
})
