import { expect, test } from 'vitest'
import { checkStore, requireAtomicWrites } from '#store/check-store.js'
import { faultOf, storeError } from '#store/store-faults.js'
import { randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { randomFaults, SimulatedBucket } from '../support/simulated-store.js'

const url = 's3://bucket/shop'

test.each([
  ['ignored', 'ignores If-None-Match', 'conditional write'],
  ['racy', 'let two conditional writes of one key succeed', 'racing writes'],
] as const)('a store whose conditional writes are %s is rejected and left empty', async (conditions, words, step) => {
  const bucket = new SimulatedBucket({ faults: { conditions } })
  const refused = { fault: 'unsupported', message: expect.stringContaining(`${url} ${words}`) }
  await expect(requireAtomicWrites(bucket.open(), { url })).rejects.toMatchObject(refused)
  const { ok, steps } = await checkStore(bucket.open(), { url })
  expect([ok, steps.filter((one) => !one.ok).map(({ name }) => name)]).toEqual([false, [step]])
  expect(bucket.keys()).toEqual([])
})

test('the check fails as transient if its racing writes get no response', async () => {
  const bucket = new SimulatedBucket({ faults: { conditions: 'racy' } })
  bucket.intercept = ({ method, key }) => (method === 'put' && key.includes('race') ? 'lost' : 'ok')
  await expect(requireAtomicWrites(bucket.open(), { url })).rejects.toMatchObject({ fault: 'transient' })
  expect(bucket.keys()).toEqual([])
})

test('nothing is written to a missing bucket', async () => {
  const bucket = new SimulatedBucket()
  bucket.outage = 'bucket'
  await expect(requireAtomicWrites(bucket.open(), { url })).rejects.toMatchObject({ fault: 'bucket' })
  expect(await checkStore(bucket.open(), { url })).toMatchObject({ ok: false, steps: [{ name: 'bucket', ok: false }] })
  expect(bucket.counts.put).toBe(0)
})

test('an aborted check removes what it wrote', async () => {
  const bucket = new SimulatedBucket()
  const controller = new AbortController()
  bucket.onChange = (key) => key.includes('race') && controller.abort('enough')
  await expect(checkStore(bucket.open(), { url, signal: controller.signal })).rejects.toBe('enough')
  expect(bucket.keys()).toEqual([])
})

test('transient faults never make a valid store look unsupported, and each seed is deterministic', async () => {
  const story = async (seed: number): Promise<string> => {
    const [clock, random] = [new VirtualClock(), randomOf(seed)]
    const bucket = new SimulatedBucket({ clock, random, faults: randomFaults(random) })
    const outcome = await clock.run(requireAtomicWrites(bucket.open(), { url, random }).then(() => 'passed', faultOf))
    return `${outcome} after ${clock.nowMs()} ms`
  }
  const outcomes = new Set<string>()
  for (let seed = 1; seed <= 60; seed++) outcomes.add((await story(seed)).split(' ')[0])
  expect(outcomes).toEqual(new Set(['passed', 'transient']))
  expect(await story(7)).toBe(await story(7))
})

test('in the simulated store, a late request takes effect after its call has failed', async () => {
  const clock = new VirtualClock()
  const bucket = new SimulatedBucket({ clock, faults: { late: 1 } })
  await expect(clock.run(bucket.open().put('a', []))).rejects.toMatchObject({ fault: 'transient' })
  expect(bucket.keys()).toEqual([])
  await clock.pass(bucket.faults.lateMsMax)
  expect(bucket.keys()).toEqual(['a'])
})

test('a store that drops large bodies fails the check, which reports the limit', async () => {
  const store = new SimulatedBucket().open()
  const { put } = store
  store.put = (key, parts, options) =>
    parts[0].length >= 16 * 2 ** 20
      ? Promise.reject(storeError('transient', 'the connection failed'))
      : put(key, parts, options)
  const { steps } = await checkStore(store, { url })
  expect(steps.filter(({ ok }) => !ok)).toMatchObject([
    { name: 'large write', detail: expect.stringContaining('16 MiB') },
  ])
})
