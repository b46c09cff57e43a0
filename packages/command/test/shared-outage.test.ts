import { expect, test } from 'vitest'
import { kill, openShared, startSharer } from '../../cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { memoryServer } from '../../store/test/support/memory-server.js'
import { walrusIn } from './support/walrus-command.js'

test('a trim of a shared log succeeds while its store is down', { tags: 'deep' }, async () => {
  const [directory, server] = [temporaryDirectory(), await memoryServer()]
  const first = await startSharer(directory, { store: server.store })
  const application = await openShared(directory, { store: { ...server.store, timeoutMs: 300 } })
  const orders = await application.topic('orders', { codec: 'json' })
  await orders.append(0)
  server.refuse = () => [503, 'ServiceUnavailable']
  // The successor's waits for the store are short.
  await kill(first)
  await orders.append(1)
  const env = { ...server.env, AWS_EC2_METADATA_DISABLED: 'true' }
  const result = await walrusIn(directory, env, ['trim', 'orders', '--before', '1', '--json', '--dir', directory])
  expect(result).toMatchObject({ code: 0 })
  expect(JSON.parse(result.stdout).partitions).toMatchObject([{ first: 1, next: 2 }])
})
