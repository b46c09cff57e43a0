import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type OpenOptions, Walrus } from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { TextConnection } from '../../packages/cluster/test/support/text-connection.js'
import { walrus as runWalrus } from '../../packages/command/test/support/walrus-command.js'
import { contentOf, type TopicContent } from './content.js'
import { faceOf } from './face.js'
import { FOLDERS, isOutermost, releasesFrom } from './folders.js'

// Each folder here belongs to a release: `data.tar.gz` is a data directory that it wrote, and `content.json` describes its content. For a
// release with clustering, `nodes.tar.gz` contains three node directories, and `nodes.json` describes their content. Never change these
// files; `npm run release` adds a folder for the next release. The last release's `face.json` lists its public names.
const FOLDER = fileURLToPath(new URL('.', import.meta.url))
const FOUND = fs
  .readdirSync(FOLDER, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)

/** The number of deposits made to the journaled actor. Their amounts are 1, 2, 3 … cents. */
const DEPOSITS_COUNT = 230
const VALUES = { bytes: new TextEncoder().encode('new'), utf8: 'new', json: { is: 'new' }, msgpack: { is: 'new' } }

const readRelease = (release: string, file: string) =>
  JSON.parse(fs.readFileSync(path.join(FOLDER, release, file), 'utf8'))

/** The entries of each topic, and how many entries of `rolled` had been read through the shared cursor. */
interface NodesContent {
  topics: Record<string, string[]>
  given: number
}

async function entriesOf(client: TextConnection, topic: string): Promise<string[]> {
  const entries: string[] = []
  for (let offset = '0'; ;) {
    const [answer] = await client.ask(`FETCH ${topic} 1 ${offset}`)
    const found = /^OK (\d+) (.*)$/s.exec(answer)
    if (found === null) return entries
    offset = found[1]
    entries.push(found[2])
  }
}

/** The last offset of each partition. Compacted topics here have one partition, whose last record is never removed. */
const lastOffsets = ({ newest, partitions }: TopicContent): number[] =>
  newest ? [Math.max(...Object.values(newest).map((text) => JSON.parse(text)[0]))] : partitions.map(({ last }) => last)

it('every release has a data folder', () => expect(FOUND).toEqual(Object.values(FOLDERS).sort()))

it('every export, method and flag of the last release still exists', async () => {
  const face = await faceOf()
  const names: string[] = readRelease(Object.values(FOLDERS).at(-1)!, 'face.json')
  expect(names.filter((name) => !face.has(name))).toEqual([])
})

describe.each(Object.entries(FOLDERS))('release %s', (version, release) => {
  const content: Record<string, TopicContent> = readRelease(release, 'content.json').topics

  function unpack(archive = 'data.tar.gz'): string {
    const directory = temporaryDirectory()
    execFileSync('tar', ['-xzf', path.join(FOLDER, release, archive), '-C', directory])
    return path.join(directory, 'data')
  }

  async function open(directory: string, writers: OpenOptions['writers'] = 'inline'): Promise<Walrus> {
    const walrus = await Walrus.open(directory, { writers })
    onTestFinished(() => walrus.close())
    return walrus
  }

  it('all records are readable, and verify finds no problems', async () => {
    const directory = unpack()
    const verified = await runWalrus(['verify', '--dir', directory])
    expect(verified).toMatchObject({ code: 0 })
    expect(await contentOf(await open(directory))).toEqual(content)
  })

  it('new records are appended after the existing ones', async () => {
    const directory = unpack()
    const walrus = await open(directory, 'threads')
    // Skip journals, because only a journal's own actor may write to it.
    const names = Object.keys(content).filter((name) => !name.startsWith('journal.'))
    const places: { name: string; partition: number; offset: number }[] = []
    for (const name of names) {
      const topic = await walrus.topic(name)
      for (const [partition, last] of lastOffsets(content[name]).entries()) {
        const { offset } = await topic.producer({ partition }).append(VALUES[topic.config.codec], { key: 'new' })
        expect(offset, name).toBe(last + 1)
        places.push({ name, partition, offset })
      }
    }
    await walrus.close()

    const reopened = await open(directory)
    for (const { name, partition, offset } of places) {
      const topic = await reopened.topic(name)
      const values: unknown[] = []
      for await (const batch of topic.read({ partition, from: offset }))
        for (const { value } of batch) values.push(value)
      expect(values, name).toEqual([VALUES[topic.config.codec]])
    }
    const after = await contentOf(reopened)
    for (const name of names) {
      const counts = content[name].partitions.map(({ first, records }) => ({ first, records: records + 1 }))
      expect(after[name].partitions, name).toMatchObject(counts)
    }
  })

  it('groups resume from their cursors', async () => {
    const walrus = await open(unpack())
    for (const [name, { groups, partitions }] of Object.entries(content)) {
      const topic = await walrus.topic(name)
      for (const { group, cursors } of groups) {
        const next: number[] = []
        let left = 0
        for await (const { partition, offset } of topic.consumer(group, { checkpoint: 'manual', follow: false })) {
          next[partition] ??= offset
          left++
        }
        // A group that has consumed a whole partition receives no records from it.
        expect(partitions.map(({ last }, index) => next[index] ?? last + 1)).toEqual(cursors)
        expect(left).toBe(partitions.reduce((sum, { last }, index) => sum + last + 1 - cursors[index], 0))
      }
    }
  })

  it('a named producer keeps its sequence, and a resent record is deduplicated', async () => {
    const walrus = await open(unpack())
    const topic = await walrus.topic('named')
    const [{ last }] = content['named'].partitions
    const producer = topic.producer({ producerId: 'importer' })
    await producer.ready()
    expect(producer.lastSequence).toBe(last)
    await producer.append('again', { sequence: last })
    expect((await producer.append('new', { sequence: last + 1 })).offset).toBe(last + 1)
  })

  it('a journaled actor recovers its state and accepts new commands', async () => {
    const walrus = await open(unpack())
    const account = await walrus.spawn<typeof import('./account.actor.js')>(
      new URL('./account.actor.js', import.meta.url),
      { name: 'alice' },
    )
    const cents = (DEPOSITS_COUNT * (DEPOSITS_COUNT + 1)) / 2
    expect(await account.ask.balance()).toBe(cents)
    expect(await account.ask.deposit(5)).toBe(cents + 5)
  })

  it.runIf(fs.existsSync(path.join(FOLDER, release, 'nodes.tar.gz')))(
    'three nodes start on new ports with all entries and the shared cursor, and accept new entries',
    { tags: isOutermost(version, releasesFrom('0.2.0')) ? [] : 'deep' },
    async () => {
      const { topics, given }: NodesContent = readRelease(release, 'nodes.json')
      const nodes = new NodeProcesses()
      const places = await nodes.startMoved(3, unpack('nodes.tar.gz'))
      const clients = places.map(({ clientPort }) => new TextConnection(clientPort))
      for (const [topic, entries] of Object.entries(topics)) {
        for (const client of clients) expect(await entriesOf(client, topic), topic).toEqual(entries)
      }
      expect(await clients[1].ask('GET rolled')).toEqual([`OK ${topics['rolled'][given]}`])
      expect(await clients[2].ask('PUT logs one more')).toEqual(['OK'])
      expect(await entriesOf(clients[0], 'logs')).toEqual([...topics['logs'], 'one more'])
      for (const { socket } of clients) socket.destroy()
      await nodes.stop(1, 2, 3)
    },
  )
})
