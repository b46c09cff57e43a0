import { expect, test } from 'vitest'
import { readKeyed } from '../../../core/test/support/keyed.js'
import { MirroredHost, valuesOf, World } from './mirrored-host.js'

test('a partly uploaded segment is not resumed if compaction has changed its header, even if its records match', async () => {
  const world = new World()
  const first = await new MirroredHost(world).start()
  const [states] = first.log.topic('states', { cleanup: 'compact', segmentBytes: 16_384 })
  const values = Array.from({ length: 300 }, (_, at) => `${at}`)
  for (const [at, value] of values.entries()) {
    // Compaction keeps the first 70 records.
    states.write([{ key: `${Math.min(at, 70)}`, value }])
    states.acknowledge()
  }
  states.seal()
  let left = 1
  world.bucket.intercept = ({ method, key }) =>
    method === 'put' && key.startsWith('data/') && left-- <= 0 ? new Promise(() => {}) : undefined
  await world.time.pass(3000)
  expect([...first.writer.manifest.partitions.keys()]).toEqual([])
  first.writer.abort()
  world.bucket.intercept = undefined
  states.compact()
  const kept = readKeyed(states.directory, 0, values.length, first.disk).map(({ value }) => value)
  expect(kept).not.toContain('70')

  await (await new MirroredHost(world, first.disk).start()).stored()
  expect(valuesOf(await world.restore(), 'states')).toEqual(kept)
})
