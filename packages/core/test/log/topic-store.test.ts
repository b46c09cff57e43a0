import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { checkName } from '#core/log/topics/names.js'
import { checkSettings, encodeSettings } from '#core/log/topics/topic-file.js'
import { CONFIG_FILE, type TopicRequest, TopicStore } from '#core/log/topics/topic-store.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { appendSynced, openPartition, refusal, START_MS } from '../support/partition.js'
import { checkPowerFailures } from '../support/power-failures.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { temporaryDirectory } from '../support/temporary.js'
import { dyingFileSystem, recordingFileSystem } from '../support/traced-file-system.js'

const DEFAULTS = { durability: 'disk' } as const

function storeIn(directory = path.join(temporaryDirectory(), 'default'), system = new NodeFileSystem()) {
  const store = new TopicStore(system, directory)
  const open = (name: string, request: TopicRequest = {}) => store.open(name, request, DEFAULTS, START_MS)
  return { directory, store, open }
}

/** Ignores case in names below `root`, as most macOS file systems do. */
class CaselessFileSystem extends NodeFileSystem {
  readonly #root: string

  constructor(root: string) {
    super()
    this.#root = root
  }

  #own(file: string): string {
    return path.join(this.#root, path.relative(this.#root, file).toLowerCase())
  }

  override open(file: string, mode: 'read' | 'write' | 'create') {
    return super.open(this.#own(file), mode)
  }

  override exists(file: string): boolean {
    return super.exists(this.#own(file))
  }
}

describe('a topic', () => {
  it('is created with the requested settings and defaults for the rest, and reloads unchanged', () => {
    const { directory, open } = storeIn()
    const created = open('trips', { partitions: 3, codec: 'json', durability: { everyMs: 50 } })
    expect(created).toEqual({
      name: 'trips',
      partitions: 3,
      codec: 'json',
      durability: { everyMs: 50 },
      segmentBytes: 512 * 1024 * 1024,
      segmentEntries: 1_000_000,
      createdMs: START_MS,
    })
    const again = storeIn(directory)
    expect(again.store.get('trips')).toEqual(created)
    expect(again.open('trips')).toEqual(created)
    expect(again.store.list()).toEqual([created])
    expect(JSON.parse(fs.readFileSync(path.join(directory, 'trips', 'topic.json'), 'utf8')).version).toBe(1)
  })

  it('adopts the settings that it is opened with, and keeps the omitted ones', () => {
    const { directory, open } = storeIn()
    open('trips', { segmentEntries: 10 })
    expect(open('trips', { segmentBytes: 8192, codec: undefined })).toMatchObject({
      segmentBytes: 8192,
      segmentEntries: 10,
    })
    expect(storeIn(directory).store.get('trips')).toMatchObject({ segmentBytes: 8192, segmentEntries: 10 })
  })

  it('keeps its retention if the option is omitted, replaces it if one is given, and clears it if the option is empty', () => {
    const { directory, open } = storeIn()
    open('trips', { retention: { ms: 5, bytes: 6 }, segmentMs: 7 })
    expect(open('trips')).toMatchObject({ retention: { ms: 5, bytes: 6 }, segmentMs: 7 })
    expect(open('trips', { retention: { records: 8 } }).retention).toEqual({ records: 8 })
    open('trips', { retention: {}, segmentMs: null })
    expect(storeIn(directory).store.get('trips')).toMatchObject({ retention: {}, segmentMs: null })
  })

  it('refuses a different partition count or codec, and names the field', () => {
    const { open } = storeIn()
    open('trips', { partitions: 2, codec: 'utf8' })
    expect(refusal('TOPIC_MISMATCH', () => open('trips', { partitions: 3 })).field).toBe('partitions')
    expect(refusal('TOPIC_MISMATCH', () => open('trips', { codec: 'json' })).field).toBe('codec')
    expect(open('trips', { partitions: 2, codec: 'utf8' }).partitions).toBe(2)
  })

  it('that does not exist is reported as UNKNOWN_TOPIC', () => {
    const { store } = storeIn()
    refusal('UNKNOWN_TOPIC', () => store.get('trips'))
    refusal('UNKNOWN_TOPIC', () => store.delete('trips', START_MS))
    expect(store.list()).toEqual([])
  })

  it('with invalid settings is refused, and nothing is created', () => {
    const { directory, open } = storeIn()
    const wrong: [keyof TopicRequest, unknown[]][] = [
      ['partitions', [0, -1, 1.5, 4097, Number.NaN, '1', null]],
      ['codec', ['xml', '', null, 5]],
      ['durability', ['fast', null, {}, { everyMs: 0 }, { everyMs: Number.POSITIVE_INFINITY }, 5]],
      ['segmentBytes', [0, 4095, 2 ** 32, 5000.5]],
      ['segmentEntries', [0, -1, 0.5, Number.POSITIVE_INFINITY]],
      ['retention', [null, 5, [], { ms: -1 }, { bytes: 1.5 }, { records: '5' }, { days: 7 }]],
      ['segmentMs', [0, -1, 1.5, 2 ** 31, '5']],
      ['cleanup', ['wipe', null, 5]],
    ]
    for (const [field, values] of wrong) {
      for (const value of values) {
        const error = refusal('INVALID_ARGUMENT', () => open('trips', { [field]: value }))
        expect(error.field, `${field} ${value}`).toBe(field)
      }
    }
    expect(fs.existsSync(path.join(directory, 'trips'))).toBe(false)
  })

  it('with a corrupt settings file is refused', () => {
    const { directory, open, store } = storeIn()
    open('trips')
    const file = path.join(directory, 'trips', 'topic.json')
    const config = JSON.parse(fs.readFileSync(file, 'utf8'))
    const damaged = ['', '{', 'null', '[]', '7', '"x"', '\ufffd\u0000', '{"version":1}']
    damaged.push(JSON.stringify({ ...config, partitions: -5 }), JSON.stringify({ ...config, codec: undefined }))
    for (const text of damaged) {
      fs.writeFileSync(file, text)
      expect(() => store.get('trips'), text).toThrow(/SEGMENT_CORRUPT|FORMAT_VERSION/)
    }
    fs.writeFileSync(file, encodeSettings({ ...config, version: 2, check: undefined }))
    expect(refusal('FORMAT_VERSION', () => store.get('trips')).file).toBe(file)
  })

  it('with one corrupt byte in its settings, even in the version, is refused as corrupt and can be repaired', () => {
    const { directory, open, store } = storeIn()
    open('trips', { partitions: 3 })
    const file = path.join(directory, 'trips', 'topic.json')
    const intact = fs.readFileSync(file)
    const version = intact.indexOf('1', intact.indexOf('version'))
    for (const at of [version, 0, 7, intact.length >> 1, intact.length - 1]) {
      const damaged = Buffer.from(intact)
      damaged[at] ^= 2
      fs.writeFileSync(file, damaged)
      refusal('SEGMENT_CORRUPT', () => store.get('trips'))
      store.accept('trips')
      expect(fs.readFileSync(file), `byte ${at}`).toEqual(intact)
    }
  })

  it('with a large settings file of another version is refused with FORMAT_VERSION', () => {
    const { directory, open, store } = storeIn()
    open('trips')
    const file = path.join(directory, 'trips', 'topic.json')
    fs.writeFileSync(file, JSON.stringify({ version: 2, name: 'x'.repeat(60_000) }))
    refusal('FORMAT_VERSION', () => store.get('trips'))
  })

  it('with an implausibly large settings file is refused without reading it into memory', () => {
    const { directory, open, store } = storeIn()
    open('trips')
    const file = path.join(directory, 'trips', 'topic.json')
    fs.truncateSync(file, 2 ** 40)
    expect(refusal('SEGMENT_CORRUPT', () => store.get('trips')).file).toBe(file)
  })

  it('whose settings file was edited is refused, even if the settings are valid', () => {
    const { directory, open, store } = storeIn()
    open('trips')
    const file = path.join(directory, 'trips', 'topic.json')
    const text = fs.readFileSync(file, 'utf8')
    for (const damaged of [
      '7',
      '"x"',
      text.replace('"partitions": 1', '"partitions": 3'),
      text.replace('trips', 'tri ps'),
      JSON.stringify({ ...JSON.parse(text), check: undefined }),
    ]) {
      expect(damaged).not.toBe(text)
      fs.writeFileSync(file, damaged)
      expect(
        refusal('SEGMENT_CORRUPT', () => store.get('trips')),
        damaged,
      ).toMatchObject({ file })
      expect(checkSettings(Buffer.from(damaged))).toBe('damaged')
    }
  })
})

describe('topic names', () => {
  const refused = [
    '',
    '.',
    '..',
    '../x',
    'a/b',
    'a\\b',
    '/a',
    'a.',
    '.a',
    '-a',
    'a b',
    'ä',
    'a\0b',
    'a\n',
    'x'.repeat(201),
  ]

  it('that are unsafe as directory names are refused, not sanitized', () => {
    const { directory, open, store } = storeIn()
    for (const name of refused) {
      expect(refusal('INVALID_ARGUMENT', () => open(name)).field, JSON.stringify(name)).toBe('topic')
      refusal('INVALID_ARGUMENT', () => store.get(name))
      refusal('INVALID_ARGUMENT', () => store.delete(name, 0))
    }
    for (const name of [undefined, null, 5, {}, ['a']]) refusal('INVALID_ARGUMENT', () => checkName('namespace', name))
    expect(fs.existsSync(directory)).toBe(false)
  })

  it("that collide with the namespace's own files are refused, and nothing is created", () => {
    const { directory, store, open } = storeIn()
    for (const name of ['LOCK', 'watermarks', 'watermarks.tmp', 'stats.json', 'stats.json.tmp']) {
      expect(refusal('INVALID_ARGUMENT', () => open(name)).field, name).toBe('topic')
      refusal('UNKNOWN_TOPIC', () => store.get(name))
    }
    expect(fs.existsSync(directory)).toBe(false)
    open('stats')
  })

  it('that differ only in case from an existing topic are refused on a case-insensitive file system', () => {
    const directory = path.join(temporaryDirectory(), 'default')
    const { store, open } = storeIn(directory, new CaselessFileSystem(directory))
    open('trips')
    for (const name of ['Trips', 'TRIPS']) {
      expect(refusal('INVALID_ARGUMENT', () => open(name)).field).toBe('topic')
      refusal('INVALID_ARGUMENT', () => store.get(name))
      refusal('INVALID_ARGUMENT', () => store.delete(name, START_MS))
    }
    expect(store.list().map(({ name }) => name)).toEqual(['trips'])
  })

  it('follow the directory name, so renaming the directory renames the topic', () => {
    const { directory, store, open } = storeIn()
    open('trips')
    fs.renameSync(path.join(directory, 'trips'), path.join(directory, 'journeys'))
    expect(store.get('journeys').name).toBe('journeys')
    refusal('UNKNOWN_TOPIC', () => store.get('trips'))
  })

  it('of up to 200 letters, digits, dots, dashes and underscores are accepted', () => {
    const { store, open } = storeIn()
    const taken = ['a', '0', '_x', 'A.b-c_d', 'x'.repeat(200)]
    for (const name of taken) open(name)
    expect(store.list().map(({ name }) => name)).toEqual([...taken].sort())
    for (const name of taken) store.delete(name, START_MS)
    expect(store.list()).toEqual([])
  })
})

describe('topic deletion', () => {
  it("removes all of the topic's files and frees its name", () => {
    const { directory, store, open } = storeIn()
    open('trips')
    fs.mkdirSync(store.partitionDirectory('trips', 0))
    fs.writeFileSync(path.join(store.partitionDirectory('trips', 0), '0.log'), 'x')
    store.delete('trips', START_MS)
    expect(fs.readdirSync(directory)).toEqual([])
    open('trips', { codec: 'json' })
    expect(store.get('trips').codec).toBe('json')
  })

  it('that was interrupted hides the topic, frees its name, and is finished later', () => {
    const { directory, store, open } = storeIn()
    open('trips')
    open('stays')
    fs.renameSync(path.join(directory, 'trips'), path.join(directory, '.deleted-trips.5'))
    expect(store.list().map(({ name }) => name)).toEqual(['stays'])
    refusal('UNKNOWN_TOPIC', () => store.get('trips'))
    open('trips')
    store.finishDeletions()
    expect(fs.readdirSync(directory).sort()).toEqual(['stays', 'trips'])
  })

  it('that dies after removing any number of files is finished by the next open', () => {
    for (let left = 0; left < 6; left++) {
      const { directory, open } = storeIn()
      open('trips', { partitions: 2 })
      for (const partition of ['0', '1']) {
        fs.mkdirSync(path.join(directory, 'trips', partition))
        for (const name of ['0.log', '0.index']) fs.writeFileSync(path.join(directory, 'trips', partition, name), 'x')
      }
      let files = left
      class Dying extends NodeFileSystem {
        override removeTree(doomed: string): void {
          for (const name of fs.readdirSync(doomed, { recursive: true }) as string[]) {
            const file = path.join(doomed, name)
            if (!fs.statSync(file).isFile()) continue
            if (files-- === 0) throw Object.assign(new Error('died'), { code: 'EIO' })
            fs.unlinkSync(file)
          }
          super.removeTree(doomed)
        }
      }
      const deleting = () => new TopicStore(new Dying(), directory).delete('trips', START_MS)
      if (left < 5) expect(deleting).toThrow('died')
      else deleting()
      const { store } = storeIn(directory)
      expect(store.list()).toEqual([])
      store.finishDeletions()
      expect(fs.readdirSync(directory)).toEqual([])
    }
  })

  it("works in a container's image, whose folders cannot be renamed, even if it is interrupted", () => {
    for (const finish of ['at once', 'at the next open', 'when the name is used again']) {
      class Overlay extends NodeFileSystem {
        override rename(from: string, to: string): void {
          if (fs.statSync(from).isDirectory()) throw Object.assign(new Error('cross-device link'), { code: 'EXDEV' })
          super.rename(from, to)
        }
        override removeTree(doomed: string): void {
          if (finish !== 'at once') throw new Error('died')
          super.removeTree(doomed)
        }
      }
      const { directory, store, open } = storeIn()
      open('trips.eu')
      fs.mkdirSync(store.partitionDirectory('trips.eu', 0))
      const deleting = () => new TopicStore(new Overlay(), directory).delete('trips.eu', START_MS)
      if (finish === 'at once') deleting()
      else expect(deleting).toThrow('died')
      expect(store.list()).toEqual([])
      if (finish === 'at the next open') store.finishDeletions()
      if (finish === 'when the name is used again') open('trips.eu')
      const left = finish === 'when the name is used again' ? ['trips.eu', path.join('trips.eu', CONFIG_FILE)] : []
      expect(fs.readdirSync(directory, { recursive: true })).toEqual(left)
    }
  })

  it('is not undone by a power failure after a second process has finished it', () => {
    const disk = new SimulatedDisk()
    const directory = '/data/default'
    const store = new TopicStore(disk, directory)
    store.open('trips', {}, DEFAULTS, START_MS)
    // The rename is the first call, its sync the second.
    disk.callsLeft = 1
    expect(() => store.delete('trips', START_MS)).toThrow('died')
    disk.restart()
    expect(store.list()).toEqual([])
    store.finishDeletions()
    disk.losePower(() => 0.9)
    expect(disk.exists(`${directory}/trips`)).toBe(false)
  })

  it('removes the data behind a symlinked topic or partition directory', () => {
    const { directory, store, open } = storeIn()
    const disk = temporaryDirectory()
    open('trips', { partitions: 2 })
    for (const partition of ['0', '1']) {
      fs.mkdirSync(path.join(disk, partition))
      fs.writeFileSync(path.join(disk, partition, '0.log'), 'x')
    }
    fs.mkdirSync(path.join(disk, 'whole'))
    fs.renameSync(path.join(disk, '0'), path.join(disk, 'whole', '0'))
    fs.renameSync(path.join(directory, 'trips', 'topic.json'), path.join(disk, 'whole', 'topic.json'))
    fs.symlinkSync(path.join(disk, '1'), path.join(disk, 'whole', '1'))
    fs.rmdirSync(path.join(directory, 'trips'))
    fs.symlinkSync(path.join(disk, 'whole'), path.join(directory, 'trips'))
    expect(store.list().map(({ name }) => name)).toEqual(['trips'])
    store.delete('trips', START_MS)
    expect(fs.readdirSync(directory)).toEqual([])
    expect(fs.readdirSync(disk, { recursive: true }).sort()).toEqual(['1', 'whole'])
  })

  it('is deferred while the target of a symlink is unavailable', () => {
    const { directory, store } = storeIn()
    fs.mkdirSync(directory, { recursive: true })
    const disk = path.join(temporaryDirectory(), 'disk')
    fs.symlinkSync(disk, path.join(directory, '.deleted-trips.5'))
    store.finishDeletions()
    expect(fs.readdirSync(directory)).toEqual(['.deleted-trips.5'])
    fs.mkdirSync(path.join(disk, '0'), { recursive: true })
    store.finishDeletions()
    expect([fs.readdirSync(directory), fs.readdirSync(disk)]).toEqual([[], []])
  })

  it('does not touch directories that are not topics', () => {
    const { directory, store, open } = storeIn()
    open('trips')
    fs.mkdirSync(path.join(directory, 'my backup'))
    fs.copyFileSync(path.join(directory, 'trips', 'topic.json'), path.join(directory, 'my backup', 'topic.json'))
    fs.mkdirSync(path.join(directory, 'empty'))
    expect(store.list().map(({ name }) => name)).toEqual(['trips'])
    store.finishDeletions()
    expect(fs.readdirSync(directory).sort()).toEqual(['empty', 'my backup', 'trips'])
  })
})

it('unknown features refuse the whole log, but malformed ones only their topic', () => {
  const { directory, store, open } = storeIn()
  const config = open('__cursors')
  const setFeatures = (features: unknown): void =>
    fs.writeFileSync(path.join(directory, '__cursors', CONFIG_FILE), encodeSettings({ ...config, features }))
  setFeatures(['from-the-future'])
  refusal('FORMAT_VERSION', () => store.requireKnownFeatures())
  for (const features of ['text', ['no/name']]) {
    setFeatures(features)
    store.requireKnownFeatures()
    refusal('SEGMENT_CORRUPT', () => store.get('__cursors'))
  }
})

describe('creating, changing and deleting a topic', () => {
  it('reports a failed rename, and keeps the topic', () => {
    class Failing extends NodeFileSystem {
      override rename(from: string, to: string): void {
        if (fs.statSync(from).isDirectory()) throw Object.assign(new Error('EIO'), { code: 'EIO' })
        super.rename(from, to)
      }
    }
    const { store, open } = storeIn(undefined, new Failing())
    open('trips')
    expect(() => store.delete('trips', START_MS)).toThrow('EIO')
    expect(store.has('trips')).toBe(true)
  })

  it('is atomic if the process dies at any call', () => {
    for (let fatal = 1; ; fatal++) {
      const { directory } = storeIn()
      const { fs: dying, hasDied } = dyingFileSystem(fatal)
      const dyingStore = new TopicStore(dying, directory)
      try {
        dyingStore.open('trips', { segmentEntries: 5 }, DEFAULTS, START_MS)
        dyingStore.open('trips', { segmentEntries: 6 }, DEFAULTS, START_MS)
        dyingStore.delete('trips', START_MS)
      } catch (error) {
        expect(error).toMatchObject({ code: 'EIO' })
      }
      const { store, open } = storeIn(directory)
      store.finishDeletions()
      for (const { segmentEntries } of store.list()) expect([5, 6]).toContain(segmentEntries)
      expect(open('trips', { segmentEntries: 7 }).segmentEntries).toBe(7)
      if (!hasDied()) break
    }
  })

  it('syncs the settings before their rename, and the directory after each rename', () => {
    const { fs: recording, calls } = recordingFileSystem()
    const directory = path.join(temporaryDirectory(), 'default')
    const store = new TopicStore(recording, directory)
    store.open('trips', {}, DEFAULTS, START_MS)
    store.delete('trips', 5)
    expect(calls).toEqual([
      'makeDirectory trips',
      'create topic.json.tmp',
      'write topic.json.tmp',
      'sync topic.json.tmp',
      'rename topic.json',
      'syncDirectory trips',
      'rename .deleted-trips.5',
      'syncDirectory default',
      'removeTree .deleted-trips.5',
    ])
  })
})

describe('a topic with records', () => {
  function stored() {
    const disk = new SimulatedDisk()
    const store = new TopicStore(disk, '/log')
    const config = store.open('events', {}, DEFAULTS, START_MS)
    appendSynced(openPartition('/log/events/0', { fs: disk }), 'value')
    return { disk, store, config }
  }

  it('that is moved aside does not return after a power failure', () => {
    const { disk, store } = stored()
    checkPowerFailures(
      disk,
      () => store.moveAside('events'),
      (after, isDone) => {
        if (isDone) expect(new TopicStore(after, '/log').list()).toEqual([])
      },
    )
  })

  it('is damaged without its settings, but a folder without records is no topic', () => {
    const { disk, store } = stored()
    disk.remove(`/log/events/${CONFIG_FILE}`)
    disk.makeDirectory('/log/empty/0')
    refusal('SEGMENT_CORRUPT', () => store.get('events'))
    expect(store.survey()).toEqual({ intact: [], damaged: ['events'] })
  })

  it('is not left out of a survey if the disk fails', () => {
    const { disk, store } = stored()
    disk.coming.set('read error', 1)
    expect(() => store.survey()).toThrow(expect.objectContaining({ code: 'EIO' }))
  })

  it('reports the full disk if its missing settings cannot be written', () => {
    const { disk, store, config } = stored()
    disk.remove(`/log/events/${CONFIG_FILE}`)
    disk.bytesFree = 0
    expect(() => store.replace(config)).toThrow('the disk is full')
  })
})
