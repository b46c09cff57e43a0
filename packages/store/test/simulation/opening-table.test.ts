import path from 'node:path'
import { ensureLogId, STORE_NOTE, TopicStore } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { requireNoStoreNeeded } from '#store/opening/local-log.js'
import { readStoreNote } from '#store/opening/store-note.js'
import { DIRECTORY, filesIn, type Host, LEASE_MS, numbered, OpeningWorld } from '../support/opening-world.js'

const OLD = numbered('old', 10)
const asides = (host: Host): string[] =>
  host.events.flatMap((event) => (event.type === 'store-put-aside' ? [path.join(event.directory, 'default')] : []))

/** A log in the bucket, whose host has closed it. */
const mirrored = async (world: OpeningWorld): Promise<Host> => (await world.host().open()).append('t', OLD).close()

/** Each setup leaves the directory's own log in the bucket, if that log was mirrored. */
const DIRECTORIES: Record<string, (world: OpeningWorld) => Promise<Host>> = {
  empty: async (world) => {
    await mirrored(world)
    return world.host()
  },
  'half restored': async (world) => {
    await mirrored(world)
    const host = world.host()
    const isRestoring = (): boolean => readStoreNote(host.disk, DIRECTORY)?.restoring !== undefined
    world.bucket.intercept = () => (isRestoring() ? 'failed' : undefined)
    await expect(host.open()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
    world.bucket.intercept = undefined
    return host.crash()
  },
  'this log': mirrored,
  'a log without a store': async (world) => {
    const host = world.host().append('t', OLD)
    ensureLogId(host.disk, DIRECTORY, 'a'.repeat(32))
    return host.close()
  },
  'a backup': async (world) => {
    const backup = world.host((await mirrored(world)).disk.clone())
    backup.disk.remove(path.join(DIRECTORY, STORE_NOTE))
    return backup
  },
  'a former host': async (world) => {
    const former = await (await world.host().open()).append('t', OLD).stored()
    former.append('t', ['unstored']).crash()
    await (await world.host().open()).close()
    return former
  },
}

const PREFIXES: Record<string, (world: OpeningWorld) => unknown> = {
  empty: (world) => world.bucket.objects.clear(),
  'this log': () => {},
  'another log': async (world) => {
    world.bucket.objects.clear()
    await (await world.host().open()).append('t', ['other']).close()
  },
  'foreign objects': (world) => {
    world.bucket.objects.clear()
    world.bucket.objects.set('photos/cat.jpg', Buffer.from('cat'))
  },
}

const [FOREIGN, OTHER, MISSING] = [
  /photos\/cat.jpg.*use an empty prefix/,
  /contains a different log/,
  /there is no log at/,
]
/** The expected records after opening, or the expected error. */
const CELLS: Record<string, Record<string, string[] | RegExp>> = {
  empty: { empty: [], 'this log': OLD, 'another log': ['other'], 'foreign objects': FOREIGN },
  'half restored': { empty: MISSING, 'this log': OLD, 'another log': OTHER, 'foreign objects': FOREIGN },
  'this log': { empty: MISSING, 'this log': OLD, 'another log': OTHER, 'foreign objects': FOREIGN },
  'a log without a store': { empty: OLD, 'another log': OTHER, 'foreign objects': FOREIGN },
  'a backup': { empty: OLD, 'this log': /is a backup/, 'another log': OTHER, 'foreign objects': FOREIGN },
  'a former host': { empty: MISSING, 'this log': OLD, 'another log': OTHER, 'foreign objects': FOREIGN },
}

async function expectRefused(host: Host, code: string, message: RegExp): Promise<void> {
  const { bucket } = host.world
  const [files, keys] = [filesIn(host.disk), bucket.keys()]
  await expect(host.open()).rejects.toMatchObject({ code, message: expect.stringMatching(message) })
  expect(filesIn(host.disk)).toEqual(files)
  expect(bucket.keys()).toEqual(keys)
}

describe('the decision table', () => {
  for (const [directory, row] of Object.entries(CELLS)) {
    for (const [prefix, outcome] of Object.entries(row)) {
      test(`directory: ${directory}; prefix: ${prefix}`, async () => {
        const world = new OpeningWorld()
        const host = await DIRECTORIES[directory](world)
        await PREFIXES[prefix](world)
        if (outcome instanceof RegExp) return expectRefused(host, 'INVALID_ARGUMENT', outcome)
        expect((await host.open()).values('t')).toEqual(outcome)
        const kept = asides(host).map((aside) => world.contents(host.disk, aside))
        expect(kept).toEqual(directory === 'a former host' ? [{ t: [...OLD, 'unstored'] }] : [])
        await host.append('t', ['new']).close()
        expect((await world.host().open()).values('t')).toEqual([...outcome, 'new'])
      })
    }
  }

  test('a bucket that was rolled back is refused', async () => {
    const world = new OpeningWorld()
    const host = await mirrored(world)
    const earlier = new Map(world.bucket.objects)
    await (await host.open()).close()
    world.bucket.objects.clear()
    for (const [key, bytes] of earlier) world.bucket.objects.set(key, bytes)
    await expectRefused(host, 'INVALID_ARGUMENT', /older state/)
  })

  test.each(['credentials', 'bucket', 'transient'] as const)(
    'a failing store (%s) leaves the directory and the bucket unchanged',
    async (fault) => {
      const world = new OpeningWorld()
      const host = await mirrored(world)
      world.bucket.outage = fault
      for (const opener of [host, world.host()]) await expectRefused(opener, 'STORE_UNAVAILABLE', new RegExp(fault))
    },
  )

  test.each(['ignored', 'racy'] as const)('a store whose conditional writes are %s is rejected', async (conditions) => {
    const world = new OpeningWorld()
    world.bucket.faults.conditions = conditions
    const host = world.host()
    await expect(host.open()).rejects.toThrow(/use another store/)
    expect([filesIn(host.disk), world.bucket.keys()]).toEqual([{}, []])
  })

  test('a bucket that was copied to another server is checked before a restore', async () => {
    const world = new OpeningWorld()
    await mirrored(world)
    world.bucket.faults.conditions = 'ignored'
    const host = Object.assign(world.host(), { endpoint: 'https://other.example' })
    await expect(host.open()).rejects.toThrow(/use another store/)
  })

  test('other namespaces and folder markers do not count as foreign objects', async () => {
    const world = new OpeningWorld()
    world.bucket.objects
      .set('', new Uint8Array(0))
      .set('.keep', new Uint8Array(0))
      .set('namespaces/a/commits/1', Buffer.from('x'))
    expect((await world.host().open()).topics).toEqual([])
  })

  test('a directory that contains only its hidden files is restored', async () => {
    const host = await mirrored(new OpeningWorld())
    host.disk.removeTree(path.join(DIRECTORY, 't'))
    for (const name of host.disk.list(DIRECTORY)) if (name !== STORE_NOTE) host.disk.remove(path.join(DIRECTORY, name))
    expect((await host.open()).values('t')).toEqual(OLD)
  })

  test('opening fails if a directory needs its store and has none, or if it has stubs and the prefix is empty', async () => {
    const world = new OpeningWorld()
    const local = await mirrored(world)
    const withoutStore = ({ disk }: Host) => requireNoStoreNeeded(disk, DIRECTORY, readStoreNote(disk, DIRECTORY)!)
    withoutStore(local)
    new TopicStore(local.disk, DIRECTORY).open('s', {}, { durability: 'store' }, 1)
    expect(() => withoutStore(local)).toThrow(/durability 'store'/)
    const restored = await (await world.host().open()).close()
    expect(() => withoutStore(restored)).toThrow(/keeps records in s3:\/\/bucket\/shop/)
    restored.disk.remove(path.join(DIRECTORY, STORE_NOTE))
    world.bucket.objects.clear()
    await expectRefused(restored, 'INVALID_ARGUMENT', /is a stub/)
  })
})

describe('the lease', () => {
  async function msToOpen(host: Host, lockWaitMs = 0): Promise<number> {
    const startMs = host.world.time.nowMs()
    await host.open(lockWaitMs)
    return host.world.time.nowMs() - startMs
  }

  test('a live host locks out other hosts, including a copy of its own directory', async () => {
    const world = new OpeningWorld()
    const live = await (await world.host().open()).append('t', OLD).stored()
    for (const other of [world.host(), world.host(live.disk.clone())]) {
      const files = filesIn(other.disk)
      await expect(other.open()).rejects.toMatchObject({ code: 'LOCKED' })
      await expect(other.open(3 * LEASE_MS)).rejects.toMatchObject({ code: 'LOCKED' })
      expect(filesIn(other.disk)).toEqual(files)
    }
    await live.append('t', ['still']).stored()
  })

  test('there is no wait after a clean close, or when the same host restarts after a crash', async () => {
    const world = new OpeningWorld()
    await mirrored(world)
    const host = world.host()
    expect(await msToOpen(host)).toBeLessThan(2000)
    host.append('t', ['unstored']).crash()
    expect(await msToOpen(host)).toBeLessThan(2000)
    expect(host.values('t')).toEqual([...OLD, 'unstored'])
  })

  test('a new host takes over from a lost one after one lease period, even without lockWaitMs', async () => {
    const world = new OpeningWorld()
    ;(await world.host().open()).crash()
    const ms = await msToOpen(world.host())
    expect(ms).toBeGreaterThanOrEqual(LEASE_MS)
    expect(ms).toBeLessThan(LEASE_MS + 3000)
  })

  test('a standby waits through an outage, and takes over when the host crashes', async () => {
    const world = new OpeningWorld()
    const live = await world.host().open()
    const standby = world.host().opening(Number.POSITIVE_INFINITY)
    await world.time.pass(2 * LEASE_MS)
    world.bucket.outage = 'transient'
    await world.time.pass(2 * LEASE_MS)
    world.bucket.heal()
    await world.time.pass(2 * LEASE_MS)
    ;(await live.append('t', OLD).stored()).crash()
    expect((await world.time.run(standby)).values('t')).toEqual(OLD)
  })

  test('a clone of the whole disk with the same host name is locked out while the original runs', async () => {
    const world = new OpeningWorld()
    const original = await (await world.host().open()).append('t', OLD).stored()
    const clone = Object.assign(world.host(original.disk.clone(), original.name), { mount: 'another' })
    await expect(clone.open()).rejects.toMatchObject({ code: 'LOCKED' })
    await original.append('t', ['still']).stored()
  })

  test('a clone that is indistinguishable from the original host fences the original, which is then locked out', async () => {
    const world = new OpeningWorld()
    const original = await (await world.host().open()).append('t', OLD).stored()
    const clone = await world.host(original.disk.clone(), original.name).open()
    await expect(original.append('t', ['late']).stored()).rejects.toMatchObject({ code: 'STORE_FENCED' })
    await expect(original.crash().open()).rejects.toMatchObject({ code: 'LOCKED' })
    await clone.append('t', ['new']).close()
    expect((await original.crash().open()).values('t')).toEqual([...OLD, 'new'])
    expect(world.contents(original.disk, asides(original)[0])).toEqual({ t: [...OLD, 'late'] })
  })

  test('when hosts race for an empty prefix, one wins and the others are locked out', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const world = new OpeningWorld(seed)
      const ends = await world.time.run(Promise.allSettled([0, 1, 2].map(() => world.host().opening())))
      const codes = ends.map((end) => (end.status === 'fulfilled' ? 'open' : end.reason.code))
      expect(codes.sort(), `seed ${seed}`).toEqual(['LOCKED', 'LOCKED', 'open'])
    }
  })

  test('a host recognizes its own fence after the response was lost, and does not treat stale records as current', async () => {
    for (const kind of ['this log', 'a former host']) {
      const world = new OpeningWorld()
      const host = await DIRECTORIES[kind](world)
      world.bucket.intercept = ({ method }) => (method === 'put' ? 'lost' : undefined)
      await expect(host.open()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
      world.bucket.intercept = undefined
      expect(await msToOpen(host.crash())).toBeLessThan(2000)
      expect(host.values('t')).toEqual(OLD)
      expect(asides(host)).toHaveLength(kind === 'this log' ? 0 : 1)
    }
  })
})
