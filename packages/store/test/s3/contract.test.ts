// The contract of every `ObjectStore`. The simulations rely on the simulated store behaving like the real one in these tests.

import { describe, expect, onTestFinished, test } from 'vitest'
import { checkStore, requireAtomicWrites } from '#store/check-store.js'
import type { ObjectStore } from '#store/object-store.js'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { testStore } from '../support/s3-server.js'
import { SimulatedBucket } from '../support/simulated-store.js'

const STORES: Record<string, () => Promise<ObjectStore>> = {
  'the simulated store': async () => new SimulatedBucket({ faults: { unsorted: 'wholly' } }).open({ prefix: 'a b+c/' }),
  SeaweedFS: async () => {
    const { options } = await testStore()
    return openStore(storeSettings({ ...options, url: `${options.url}/a b+c` }))
  },
}

const ANY = { bytesMax: 2 ** 24 }
const parts = (...texts: string[]): Buffer[] => texts.map((text) => Buffer.from(text))
const text = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString()

async function listAll(store: ObjectStore, prefix: string, keysMax?: number): Promise<string[]> {
  const lines: string[] = []
  let from: string | undefined
  do {
    const page = await store.list(prefix, { from, keysMax })
    expect(page.objects.length).toBeLessThanOrEqual(keysMax ?? 1000)
    lines.push(...page.objects.map(({ key, bytes }) => `${key} ${bytes}`))
    from = page.next
  } while (from !== undefined)
  return lines.sort()
}

describe.each(Object.keys(STORES))('%s', (name) => {
  async function open(): Promise<ObjectStore> {
    const store = await STORES[name]()
    onTestFinished(() => store.close())
    return store
  }

  test('an object contains its concatenated parts until it is replaced or deleted', async () => {
    const store = await open()
    expect(await store.get('a', ANY)).toBeUndefined()
    expect(await store.put('a', parts('one', '', 'two'))).toBe('stored')
    expect(text(await store.get('a', ANY))).toBe('onetwo')
    await store.put('a', [])
    expect(text(await store.get('a', ANY))).toBe('')
    await store.delete('a')
    await store.delete('a')
    expect(await store.get('a', { ...ANY, range: { position: 0, length: 1 } })).toBeUndefined()
    expect(await listAll(store, '')).toEqual([])
  })

  test('a large object is transferred intact from and to shared memory', async () => {
    const store = await open()
    const bytes = new Uint8Array(new SharedArrayBuffer(5_000_000))
    for (let at = 0; at < bytes.length; at++) bytes[at] = at % 251
    await store.put('large', [bytes.subarray(0, 7), bytes.subarray(7)], { ifAbsent: true })
    expect(await store.put('large', [bytes], { ifAbsent: true })).toBe('exists')
    const into = new Uint8Array(new SharedArrayBuffer(6_000_000))
    const read = (await store.get('large', { ...ANY, into }))!
    expect(read.buffer).toBe(into.buffer)
    expect(Buffer.compare(read, bytes)).toBe(0)
  })

  test('a conditional write keeps the first object', async () => {
    const store = await open()
    expect(await store.put('a', parts('first'), { ifAbsent: true })).toBe('stored')
    expect(await store.put('a', parts('second'), { ifAbsent: true })).toBe('exists')
    expect(text(await store.get('a', ANY))).toBe('first')
  })

  test('a range read returns the exact bytes, and an object of the wrong size is reported as damaged', async () => {
    const store = await open()
    await store.put('a', parts('0123456789'))
    await store.put('empty', [])
    const read = (position: number, length: number, key = 'a') =>
      store.get(key, { ...ANY, range: { position, length } })
    expect((await Promise.all([read(0, 10), read(3, 4), read(9, 1), read(4, 0)])).map(text)).toEqual([
      '0123456789',
      '3456',
      '9',
      '',
    ])
    const damaged = { code: 'STORE_UNAVAILABLE', fault: 'damaged' }
    await expect(read(5, 6)).rejects.toMatchObject(damaged)
    await expect(read(10, 1)).rejects.toMatchObject(damaged)
    await expect(read(0, 1, 'empty')).rejects.toMatchObject(damaged)
    await expect(store.get('a', { bytesMax: 9 })).rejects.toMatchObject(damaged)
    await expect(store.get('a', { ...ANY, into: new Uint8Array(9) })).rejects.toMatchObject(damaged)
  })

  test('keys with special characters can be stored and listed, with or without pagination', async () => {
    const store = await open()
    const keys = ['a b', 'a+b', '100%25', 'x&amp;<y>', `q?="'#`, '(*)!~', 'é/한글/🦭', 'x/1', 'x/2'].map(
      (key) => `k/${key}`,
    )
    for (const key of [...keys, 'other']) await store.put(key, parts(key))
    for (const key of keys) expect(text(await store.get(key, ANY))).toBe(key)
    const expected = keys.map((key) => `${key} ${Buffer.byteLength(key)}`).sort()
    expect(await listAll(store, 'k/')).toEqual(expected)
    expect(await listAll(store, 'k/', 2)).toEqual(expected)
    expect(await listAll(store, 'k/a+')).toEqual(['k/a+b 5'])
  })

  test('a call rejects when its signal aborts or the store closes', async () => {
    const store = await open()
    const controller = new AbortController()
    const aborted = store.get('a', { ...ANY, signal: controller.signal })
    controller.abort('enough')
    await expect(aborted).rejects.toBe('enough')
    const closed = expect(store.list('')).rejects.toMatchObject({ code: 'CLOSED' })
    await store.close()
    await closed
    await expect(store.put('a', [])).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('passes the check that runs when a log is opened, and no objects are left behind', async () => {
    const store = await open()
    await requireAtomicWrites(store, { url: name })
    expect(await listAll(store, '')).toEqual([])
  })

  test('passes the full check, and no objects are left behind', async () => {
    const store = await open()
    const { ok, steps } = await checkStore(store, { url: name })
    expect(steps.filter((step) => !step.ok)).toEqual([])
    expect([ok, steps.length]).toEqual([true, 9])
    expect(await listAll(store, '')).toEqual([])
  })
})
